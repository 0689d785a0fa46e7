package yekbartest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var errOnPurpose = errors.New("yekbartest: the attempt failed on purpose")

func failCommit() error { return errOnPurpose }

// A fault says what goes wrong in a call of Process. With the zero value nothing does.
type fault struct {
	endAt         int64        // the handler's context ends at this look; see endingContext
	beforeHandler func()       // called when the transaction has its claim
	beforeCommit  func() error // called when the handler has returned nil
	loseReply     bool         // the first COMMIT succeeds, and its reply is lost

	used   atomic.Bool // an attempt has begun
	apart  atomic.Bool // a claim had Apart set: the handler is for one message
	hidden atomic.Bool // the handler returned nil, but the store knows of a failed statement
	looks  atomic.Int64

	mu      sync.Mutex
	cancels []context.CancelFunc
}

type faultKey struct{}

// in returns the context for Process.
func (f *fault) in(ctx context.Context) context.Context {
	if f.endAt > 0 {
		ctx = handling.WithWrapper(ctx, f.newContext)
	}
	return context.WithValue(ctx, faultKey{}, f)
}

func (f *fault) newContext(parent context.Context) context.Context {
	ctx, cancel := context.WithCancel(parent)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cancels = append(f.cancels, cancel)
	return endingContext{ctx, f}
}

func (f *fault) contextEnded() bool { return f.looks.Load() >= f.endAt }

func (f *fault) endContexts() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, cancel := range f.cancels {
		cancel()
	}
}

// An endingContext ends at the n-th call of Done. Drivers look at the context in this way
// before each statement. So each statement can be made to fail, with every driver and
// ORM. Only the handler gets this context: if it hides the error, the store goes on to
// COMMIT, as it does after a timeout of the handler's own.
type endingContext struct {
	context.Context
	fault *fault
}

func (c endingContext) Done() <-chan struct{} {
	if c.fault.looks.Add(1) == c.fault.endAt {
		c.fault.endContexts()
	}
	return c.Context.Done()
}

// A faultyStore makes the fault that it finds in the context.
type faultyStore[Tx any] struct{ yekbar.Store[Tx] }

// Unwrap returns the user's store, for yekbar.Find.
func (s *faultyStore[Tx]) Unwrap() any { return s.Store }

// Attempt implements yekbar.Store.
func (s *faultyStore[Tx]) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, Tx, []int) error) ([]yekbar.Claimed, error) {
	return withFault(ctx, claims, func(f *fault) ([]yekbar.Claimed, error) {
		succeeded := false
		claimed, err := s.Store.Attempt(ctx, claims, func(ctx context.Context, tx Tx, fresh []int) error {
			err := f.around(func() error { return fn(ctx, tx, fresh) })
			succeeded = err == nil
			return err
		})
		// pgx marks a statement that it has refused before sending it. The handler has
		// certainly got that error. Other errors can come after the handler's last row.
		var unsent interface{ SafeToRetry() bool }
		f.hidden.Store(succeeded && errors.Is(err, context.Canceled) && errors.As(err, &unsent) && unsent.SafeToRetry())
		return claimed, err
	})
}

// AttemptStatements implements storage.StatementStore. The handler has returned already.
func (s *faultyStore[Tx]) AttemptStatements(ctx context.Context, claims []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	store, ok := yekbar.Find[storage.StatementStore](s.Store)
	if !ok {
		return nil, fmt.Errorf("yekbartest: %T can't run a StatementHandler: %w", s.Store, yekbar.ErrUnsupported)
	}
	return withFault(ctx, claims, func(f *fault) ([]yekbar.Claimed, error) {
		if err := f.around(func() error { return nil }); err != nil {
			return nil, err
		}
		return store.AttemptStatements(ctx, claims, ss)
	})
}

// withFault makes one attempt with the context's fault.
func withFault(ctx context.Context, claims []yekbar.Claim, attempt func(*fault) ([]yekbar.Claimed, error)) ([]yekbar.Claimed, error) {
	f, ok := ctx.Value(faultKey{}).(*fault)
	if !ok {
		f = &fault{}
	}
	f.apart.CompareAndSwap(false, len(claims) > 0 && claims[0].Apart)
	again := f.used.Swap(true)
	if again && f.endAt > 0 {
		return nil, errOnPurpose // a retry would apply the message before its other statements have failed
	}
	claimed, err := attempt(f)
	if err == nil && f.loseReply && !again {
		return nil, fmt.Errorf("%w: %w", yekbar.ErrCommitUnknown, errOnPurpose)
	}
	return claimed, err
}

// around calls the handler between the fault's two functions.
func (f *fault) around(handler func() error) error {
	if f.beforeHandler != nil {
		f.beforeHandler()
	}
	if err := handler(); err != nil || f.beforeCommit == nil {
		return err
	}
	return f.beforeCommit()
}
