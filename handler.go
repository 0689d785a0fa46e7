package yekbar

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/mark"
	"github.com/yekbar-go/yekbar/internal/messageids"
	"github.com/yekbar-go/yekbar/internal/plain"
)

// A Handler makes the change that a message asks for, with statements in tx. If it
// returns nil, Yekbar commits; if it returns an error, Yekbar rolls back. After a
// failure it is called again, in a new transaction, unless the error is
// [Permanent].
type Handler[Tx any] func(ctx context.Context, tx Tx, m *Message) error

// A ResultHandler is a Handler that also returns a result. It is stored with the
// claim, and Process returns it for duplicates too.
type ResultHandler[Tx any] func(ctx context.Context, tx Tx, m *Message) (result []byte, err error)

// A BatchHandler makes the changes of many new messages in one transaction. The
// messages are sorted by OrderingKey; those of one key are in the order in
// which they were received. If one fails, return a *BatchError with its index:
// the handler is then called again without it.
type BatchHandler[Tx any] func(ctx context.Context, tx Tx, ms []*Message) error

// A StatementHandler returns the statements that make the change, instead of
// executing them. The store sends them together with the claim and COMMIT, in
// one round trip. The handler is also called for duplicates, so it must not
// have effects of its own.
type StatementHandler func(ctx context.Context, m *Message) ([]Statement, error)

// A Statement is an SQL statement, with placeholders as the store's database writes
// them.
type Statement struct {
	SQL  string
	Args []any
	// MinRows is the least number of rows that the statement must change. If it
	// changes fewer, the message fails with a *RowsError. Default: 0.
	MinRows int
}

// JSON returns a Handler that decodes the payload as JSON and passes it to h.
// If the payload is not one JSON value of type T, the error is permanent.
func JSON[Tx, T any](h func(ctx context.Context, tx Tx, m *Message, v T) error) Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *Message) error {
		var v T
		if err := json.Unmarshal(m.Payload, &v); err != nil {
			return unreadable(fmt.Errorf("yekbar: the payload is not JSON of type %T: %w", v, err))
		}
		return h(ctx, tx, m, v)
	}
}

// ByType returns a Handler that passes each message to the handler for its
// Type. Types are compared exactly. The handler for "" gets all other types; if
// there is none, an unknown type is a permanent error.
func ByType[Tx any](handlers map[string]Handler[Tx]) Handler[Tx] {
	handlers = maps.Clone(handlers)
	known := slices.Sorted(maps.Keys(handlers))
	return func(ctx context.Context, tx Tx, m *Message) error {
		h := handlers[m.Type]
		if h == nil {
			h = handlers[""]
		}
		if h == nil {
			return unreadable(fmt.Errorf("yekbar: there is no handler for type %q, only for %q", m.Type, known))
		}
		return h(ctx, tx, m)
	}
}

// unreadable marks the error of a message that no handler got. Many such messages in a
// row are more often the producer's fault than a broken release.
func unreadable(err error) error { return Permanent(mark.As(mark.ErrUnreadable, err)) }

// A Cause is the message that a handler is working on. It is in the context of
// the handler, so that other packages, such as outbox, know which message a
// write belongs to. The transaction is never in the context.
type Cause struct {
	Consumer  string
	Message   *Message
	MessageID string // the identity of Message, as in its claim
}

type causeKey struct{}

// CauseFrom returns the cause in ctx. The context of a BatchHandler has none,
// unless the handler got a single message; set it by [WithCause].
func CauseFrom(ctx context.Context) (Cause, bool) {
	c, ok := ctx.Value(causeKey{}).(Cause)
	return c, ok && c.Message != nil
}

// WithCause returns a context with the cause c. Use it in a BatchHandler, where
// Yekbar can't know which message a write belongs to. If the handler was given
// c.Message, Consumer and MessageID may be empty.
func WithCause(ctx context.Context, c Cause) context.Context {
	if c.Consumer == "" {
		before, _ := ctx.Value(causeKey{}).(Cause)
		c.Consumer = before.Consumer
	}
	if memory := messageids.MemoryFrom(ctx); memory != nil && c.MessageID == "" {
		c.MessageID = memory.Identity(c.Message)
	}
	return context.WithValue(ctx, causeKey{}, c)
}

// ErrOutside reports a handler that used the database's pool instead of its transaction.
// A change made there is not rolled back with the claim, so it can happen twice. See
// Config.RefuseOutside.
var ErrOutside = errors.New("yekbar: the handler used the pool instead of its transaction")

// Outside returns a context with which a handler may use the pool on purpose, for example
// to write a log that must survive a rollback. Such a change can happen more than once.
func Outside(ctx context.Context) context.Context {
	if ctx.Value(poolWatchKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, poolWatchKey{}, nil)
}

// CheckOutside is for stores. The guard of a pool calls it before each use of the pool,
// and refuses that use if there is an error. It does nothing unless ctx belongs to a
// running handler.
func CheckOutside(ctx context.Context) error {
	w, ok := ctx.Value(poolWatchKey{}).(*poolWatch)
	switch {
	case !ok || w.ended.Load():
		return nil
	case w.refuse:
		w.refused.Store(true)
		return errRefusedOutside
	}
	w.warn.Do(func() {
		log := plain.Logger(cmp.Or(w.log, slog.Default()))
		cause, _ := ctx.Value(causeKey{}).(Cause)
		log.WarnContext(ctx, errRefusedOutside.Error()+". A change through the pool can happen twice. This is logged once",
			"consumer", cause.Consumer, "message", cause.MessageID, "stack", string(debug.Stack()))
	})
	return nil
}

var errRefusedOutside = fmt.Errorf("%w: use the transaction that it gets, or pass yekbar.Outside(ctx) if this is on purpose", ErrOutside)

// A PoolGuard is a store over a pool that may have a guard, which calls CheckOutside.
type PoolGuard interface {
	// PoolGuarded returns nil if the pool has a guard. Its error says how to add one.
	PoolGuarded() error
}

// An outsidePolicy is a consumer's answer to a handler that uses the pool.
type outsidePolicy struct {
	refuse bool
	log    *slog.Logger // nil: the default one
	warn   sync.Once
}

// A poolWatch applies the policy to the handlers of one attempt.
type poolWatch struct {
	*outsidePolicy
	refused, ended atomic.Bool
}

type poolWatchKey struct{}

func (w *poolWatch) begin(ctx context.Context) context.Context {
	return context.WithValue(ctx, poolWatchKey{}, w)
}

// result returns the error of a handler that has returned err. A handler that has hidden
// a refusal fails too, because a part of its change is missing.
func (w *poolWatch) result(err error) error {
	if w.refused.Swap(false) && err == nil {
		return errRefusedOutside
	}
	return err
}
