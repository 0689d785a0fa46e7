package storage

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
)

// operations shows and changes claims and held messages for people. Each change is written to the
// audit log in the same transaction.
type operations interface {
	// yekbar.OperatorStore explains these methods. Here, three of them also take the version of
	// the message; see [AnyVersion].
	Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error]
	Replay(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error
	MakeDue(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error
	Discard(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error
	Claim(ctx context.Context, consumer, messageID string) (yekbar.Claimed, error)
	Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error
	Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error)
	SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error
	Paused(ctx context.Context, consumer string) (by yekbar.Actor, paused bool, err error)
	Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error]

	// ReplayAnyway is Replay for a person who has examined the message and wants
	// it applied, even if it has taken effect before.
	ReplayAnyway(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error

	// Restore undoes Discard or Forget of a held message, with the copy in the audit log. It holds the
	// message again at its old position. If it was parked, it is due at once. The error is ErrNotDiscarded.
	Restore(ctx context.Context, consumer, messageID string, by yekbar.Actor) error

	// FindClaims returns, sorted, the MessageIDs of all claims of the consumer
	// whose message has this ID, whatever its source and scope. It may read
	// all claims of the consumer. A claim whose identity is stored as a hash is found
	// only while its message is held.
	FindClaims(ctx context.Context, consumer, id string) ([]string, error)
	// LastApplied returns when a consumer last applied a message whose claim is
	// still kept, or the zero time. It reads all claims, because they have no
	// index by time.
	LastApplied(ctx context.Context, consumer string) (time.Time, error)

	// Record writes an entry to the audit log, for a change that no other method has made. The store
	// sets ID and At.
	Record(ctx context.Context, e yekbar.AuditEntry) error
	// RecordAfter writes e only if the newest entry with its consumer and message ID has the ID
	// newest; 0: there is none. Of two calls at the same moment, only one writes.
	RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (written bool, err error)
}

// bulkChanges is a fast way to do what Discard, MakeDue and Restore do, to many messages.
// Each method returns the IDs of the messages that it has changed, each with its entry in
// the audit log, also with an error. 500 messages are a good number.
//
// It leaves out the messages that the method for one message would refuse. It may leave
// out any other, such as a large or a locked one. Pass the rest to the method for one.
type bulkChanges interface {
	// DiscardMany and MakeDueMany take the HoldVersion of each message, by its ID.
	DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error)
	MakeDueMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error)
	RestoreMany(ctx context.Context, consumer string, messageIDs []string, by yekbar.Actor) ([]string, error)
}
