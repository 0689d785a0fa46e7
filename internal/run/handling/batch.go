package handling

import "time"

// A Way says how a consumer runs a batch.
type Way uint8

const (
	Fixed    Way = iota // the worker is not adaptive, and the consumer decides
	Together            // beside other batches
	InTurns             // while no other batch runs
	Singly              // each message in its own transaction
)

// A BatchWatcher is a Watcher that decides what happens when batches need each other's rows.
type BatchWatcher interface {
	// BatchWay is called before each transaction of several messages. yield is for
	// yekbar.Claim.Yield.
	BatchWay(consumer string) (way Way, yield time.Duration)
	// BatchConflict is called when such a transaction has failed with a transient error,
	// unless its way was Fixed. lost is how long it took.
	BatchConflict(lost time.Duration)
}
