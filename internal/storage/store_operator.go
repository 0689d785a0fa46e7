package storage

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A HeldCounter counts held messages. It reads no claims, so that a worker can ask
// every minute.
type HeldCounter interface {
	// CountHeld returns the status of a consumer with only Name, Parked, Dead,
	// Reasons and OldestParked.
	CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error)
}

// A RepeatStore replays messages that OperatorStore.Replay refuses with
// ErrMayRepeat.
type RepeatStore interface {
	// ReplayAnyway is Replay for a person who has examined the message and wants
	// it applied, even if it has taken effect before.
	ReplayAnyway(ctx context.Context, consumer, messageID string, payload []byte, by yekbar.Actor) error
}

// A RestoreStore can undo Discard and Forget of a held message, because its audit
// log keeps a copy.
type RestoreStore interface {
	// Restore holds the message again as it was, at its old position. If it was
	// parked, it is due at once. The error is ErrNotDiscarded.
	Restore(ctx context.Context, consumer, messageID string, by yekbar.Actor) error
}

// A ClaimFinder finds claims if only the ID of the message is known.
type ClaimFinder interface {
	// FindClaims returns, sorted, the MessageIDs of all claims of the consumer
	// whose message has this ID, whatever its source and scope. It may read
	// all claims of the consumer. A claim whose identity is stored as a hash is found
	// only while its message is held.
	FindClaims(ctx context.Context, consumer, id string) ([]string, error)
}

// A BulkStore is a fast way to do what Discard, MakeDue and Restore do, to many messages.
// Each method returns the IDs of the messages that it has changed, each with its entry in
// the audit log, also with an error. 500 messages are a good number.
//
// It leaves out the messages that the method for one message would refuse. It may leave
// out any other, such as a large or a locked one. Pass the rest to the method for one.
type BulkStore interface {
	// DiscardMany and MakeDueMany take the HoldVersion of each message, by its ID.
	DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error)
	MakeDueMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error)
	RestoreMany(ctx context.Context, consumer string, messageIDs []string, by yekbar.Actor) ([]string, error)
}

// A ReplayStore replays many dead messages as one batch, which a person can follow and
// stop. The audit log is the batch's only record: each replayed and each stopped message
// has an entry with the batch's ID.
//
// Its other methods must accept a HeldMessage.HoldVersion, as Version.Check does.
type ReplayStore interface {
	// ReplayMany does what OperatorStore.Replay does, to each of r.Messages, in one
	// transaction. It returns the IDs of the replayed messages, oldest first.
	//
	// It leaves out a message that Replay would refuse, that has changed, that the batch
	// has replayed before, or that lies after the batch's End. A batch that was stopped
	// takes no more messages. So a call that is repeated changes nothing, also if both
	// run at the same time.
	ReplayMany(ctx context.Context, r BulkReplay, by yekbar.Actor) ([]string, error)
	// Untried returns the IDs of the batch's messages that no worker has taken, oldest
	// first. An effect whose call has begun counts as taken.
	Untried(ctx context.Context, batch string) ([]string, error)
	// StopReplay makes those of the messages dead again that are still untried, in one
	// transaction, and returns their IDs. They get their old errors, attempts, reason and
	// time. It doesn't wait for a transaction that has locked a message's claim, but leaves
	// that message out. The audit log's action is "stop".
	StopReplay(ctx context.Context, batch string, messageIDs []string, by yekbar.Actor) ([]string, error)
	// Replays returns the progress of batches, newest first.
	Replays(ctx context.Context, f ReplayFilter) ([]ReplayProgress, error)
}

// A BulkReplay is a part of a batch.
type BulkReplay struct {
	Batch    string // 1 to 64 ASCII letters, digits, - and _
	Consumer string
	// Messages has the HoldVersion of each message, by its ID. 500 are a good number.
	Messages map[string]yekbar.Version
	// End is the highest position in all parts of the batch. The End of the first part
	// that replays a message stays the batch's End.
	End int64
	// Every is the time between the moments at which two messages become due, in the
	// order of their positions. It also lies between the parts. 0: all are due at once.
	Every time.Duration
}

// A ReplayFilter selects batches.
type ReplayFilter struct {
	Batch, Consumer string // "": any
	Limit           int    // 0: no limit
}

// A ReplayProgress counts the messages of a batch by their outcome. The outcome of a
// later replay doesn't count for this one.
type ReplayProgress struct {
	First    yekbar.AuditEntry // of the batch's first message, without Detail
	Consumer string            // the consumer's present name
	End      int64             // see BulkReplay

	Applied  int
	Outdated int // claimed without their handler: see Config.Entity
	Waiting  int // no attempt has ended yet
	Retrying int // parked again after an attempt
	Died     int // dead again
	Stopped  int
	Other    int // discarded, forgotten, or settled by a person

	EndsAt time.Time // when the last untried message is due; zero: there is none
}

// A Surveyor reads for overviews and lists. It is an optional addition to an
// [OperatorStore]: it returns no payloads, and needs no scan of the claims.
//
// In the SQL stores, some reads of operators' tools have no index, and grow with a table:
//
//   - status and doctor search all dead messages of an effect for unknown ones.
//   - dead causes reads the last error of every dead message. dead list with --error,
//     --cause or --held-as searches until its page is full.
//   - With 10,000 or more held keys, PostgreSQL and SQLite search the whole outbox for
//     held messages.
//   - PostgreSQL also steps over deleted rows that VACUUM has not removed.
type Surveyor interface {
	// ListConsumers is OperatorStore.Consumers without Parked, Dead, Reasons and
	// OldestParked. It reads no held messages.
	ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error)
	// Tally counts held messages, and stops at f.Limit. f must have a Consumer, a
	// State and a Limit. sample must be positive; see [Tally].
	Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (Tally, error)
	// Heads is OperatorStore.Held without the content of the messages.
	Heads(ctx context.Context, f HeadFilter) iter.Seq2[*Head, error]
	// Discarded lists at most limit messages of a consumer that a RestoreStore can
	// restore, the last discarded first. They include those of its former names.
	// Their At is when they were discarded, and their Errors have only the last one.
	Discarded(ctx context.Context, consumer string, limit int) ([]*Head, error)
}

// A Tally describes held messages of one consumer and state.
//
// No index has Reasons and Oldest. So if Count is larger than the sample that was asked for,
// they may describe only that many messages: the first dead ones by position, or the parked
// ones that are due first.
type Tally struct {
	Count   int64
	Reasons map[string]int64 // number of messages by reason
	Oldest  time.Time        // the earliest HeldMessage.At; zero: Count is 0
}

// A HeadFilter selects heads of held messages.
type HeadFilter struct {
	yekbar.HeldFilter
	// OrderingKey selects the messages with this key that are Ordered. "": any message.
	OrderingKey string
	// Called selects effects that have an unclear call or an answer. See [EffectCalls].
	Called bool
	// Brief lets the store leave out Topic, PayloadBytes, and all errors but the last.
	Brief bool
	// NoErrors is Brief, and lets the store leave out the last error too.
	NoErrors bool
	// OnlyCause is Brief, and lets the store leave out Attempts, Ordered, OrderingKey and At too.
	OnlyCause bool
}

// A Head is a held message without its content. Its Message has only Topic and
// OrderingKey. It has no Raw, Fingerprint or Version.
type Head struct {
	yekbar.HeldMessage
	PayloadBytes int
}
