package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// replayBatches replays many dead messages as one batch, which a person can follow and
// stop. The audit log is the batch's only record: each replayed and each stopped message
// has an entry with the batch's ID.
type replayBatches interface {
	// ReplayMany does what Replay does, to each of r.Messages, in one
	// transaction. It returns the IDs of the replayed messages, oldest first.
	//
	// It leaves out a message that Replay would refuse, that has changed, that the batch
	// has replayed before, or that lies after the batch's End. A batch that was stopped
	// takes no more messages. So a call that is repeated changes nothing, also if both
	// run at the same time.
	ReplayMany(ctx context.Context, r BulkReplay, by yekbar.Actor) ([]string, error)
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
	// Conflicts also replays the messages with yekbar.ReasonConflict. They stay conflicts unless
	// they have got a new ID: see yekbar.Consumer.ProcessHeld.
	Conflicts bool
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
