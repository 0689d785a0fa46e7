package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A Session writes Yekbar's rows in one open transaction. Every store's Bind returns one. Only one
// goroutine may use it at a time, and only until the transaction ends.
type Session interface {
	yekbar.Session

	// RaiseVersions locks entities until the transaction ends, also new ones. It stores
	// each that is new, or has a higher version of the same kind. It returns the versions
	// that are stored then, in any order. It also sets the MessageID of each of es to the
	// stored one. That shows ties: see yekbar.Tied.
	//
	// The caller has sorted the entities by name, and names each once. wait is as
	// Claim.Wait.
	RaiseVersions(ctx context.Context, consumer string, es []yekbar.StoredEntity, wait time.Duration) ([]yekbar.Entity, error)
	// Record writes By, Action, Consumer and MessageID of e to the audit log.
	Record(ctx context.Context, e yekbar.AuditEntry) error

	// WatchUse returns a function that reports whether the transaction was used after this call.
	// In doubt it reports true, because false can roll the handler's change back.
	WatchUse() (used func() bool)

	// Installation returns the random ID of the store's tables. A restore or a
	// failover does not change it.
	Installation(ctx context.Context) (string, error)
	// PlanEffect stores h, which must be parked, and its claim. If the message has
	// a claim already, PlanEffect writes nothing and returns that claim. h.Delay is
	// negative for an effect that shall pass others: it is then due in the past.
	//
	// While another transaction plans the same message, PlanEffect waits. After
	// the time wait the error is ErrInFlight. If h is Ordered, the transaction
	// first waits until all others have ended that planned an Ordered message of
	// the same ordering key. So the positions follow the order of the commits.
	PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error)
	// EndEffect deletes the record of an effect's calls, because this transaction
	// applies the effect.
	EndEffect(ctx context.Context, consumer, messageID string) error

	// SetTimer stores h, a parked message with ReasonTimer, and parks its claim. It replaces whatever
	// the ID has: a parked or dead message, or the claim of a timer that has fired. h.Delay must
	// not be negative.
	//
	// SetTimer and CancelTimer wait for each other, also if there is no timer yet, and for a
	// transaction that fires the timer. Claim.Wait doesn't limit that. The store may send them to
	// the database together with COMMIT. Then COMMIT returns their error.
	SetTimer(ctx context.Context, h *yekbar.HeldMessage) error
	// CancelTimer deletes a parked or dead timer, and its claim. The claim of a timer that has fired stays.
	CancelTimer(ctx context.Context, consumer, messageID string) error

	// ClearAttempts deletes the message's attempts when the transaction commits. That saves the
	// commit of Backend.ClearAttempts.
	ClearAttempts(ctx context.Context, consumer, messageID string) error
	// ReadWatermark returns the zero time if the consumer has no watermark; see [Window]. It locks nothing.
	ReadWatermark(ctx context.Context, consumer string) (time.Time, error)

	// AddOutbox adds the messages to the transaction. The store may send them to
	// the database together with COMMIT. Then COMMIT returns their error.
	AddOutbox(ctx context.Context, a outboxtable.Addition) error
	// FindAdded returns the transaction's messages with the topic, source and ID of m. It
	// may also return those of earlier transactions. They need only Type, Subject, OrderingKey
	// and Payload. No index has the ID, so Add asks only if it suspects a reused ID.
	FindAdded(ctx context.Context, m *yekbar.Message) ([]*yekbar.Message, error)
	// Transaction returns a pointer that stands for the transaction. It is the same in all
	// its sessions, and no other transaction has it.
	Transaction() any
}

// Bind is store.Bind for the whole Session.
func Bind[Tx any](store yekbar.Store[Tx], tx Tx) (Session, error) {
	bound, err := store.Bind(tx)
	if err != nil {
		return nil, err
	}

	session, ok := bound.(Session)
	if !ok {
		return nil, fmt.Errorf("yekbar: Bind of the store, a %T, has returned a %T: let it return the session of the store that it wraps", store, bound)
	}
	return session, nil
}

// An UndoSession can remove one message of a batch from the transaction, so that the others need not
// be repeated. sqlstore's sessions can't, because they queue no statements.
type UndoSession interface {
	Session
	// Undoable calls fn, which makes the change for the claim c. If fn fails and
	// none of its statements has reached the database, undone is true: the
	// statements that fn has queued are dropped, the claim is removed, and the
	// transaction continues as if c had never been part of it. If undone is
	// false, an error of fn must fail the whole attempt.
	Undoable(ctx context.Context, c yekbar.Claim, fn func() error) (undone bool, err error)
}

// A StatementSession is the session of a [StatementStore].
type StatementSession interface {
	Session
	// Execute runs the statements of a yekbar.StatementHandler, or queues them so that they run before
	// COMMIT. The consumer needs that if it writes a second claim for a message, or a note beside it.
	Execute(ctx context.Context, statements []yekbar.Statement) error
}
