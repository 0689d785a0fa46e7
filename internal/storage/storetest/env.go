package storetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// An env is what a check works with: a fresh store, and helpers that fail the
// check.
type env[Tx any] struct {
	testing.TB
	*Instance[Tx]
	fixture      Fixture[Tx]
	backend      storage.Backend // of Instance.Store
	hasOneWriter bool
	ctx          context.Context
}

func newEnv[Tx any](t testing.TB, f Fixture[Tx], open func(testing.TB) *Instance[Tx]) *env[Tx] {
	i := open(t)
	if i.Store == nil || i.Add == nil || i.Insert == nil || i.Read == nil || i.Begin == nil || i.Claims == nil || i.Held == nil || i.Later == nil || i.Savepoint == nil {
		t.Fatal("storetest: an Instance needs Store, Add, Insert, Read, Begin, Claims, Held, Later and Savepoint")
	}
	backend, err := storage.Of(i.Store)
	if err != nil {
		t.Fatalf("storetest: %v", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return &env[Tx]{TB: t, Instance: i, fixture: f, backend: backend, hasOneWriter: storage.HasOneWriter(backend), ctx: ctx}
}

// lacks skips a check that needs one of the optional interfaces. Each store says at compile time
// which of them it has, so none can get lost unnoticed.
func (e *env[Tx]) lacks(optional string) {
	e.Helper()
	e.Skipf("the store is no %s", optional)
}

// needLockWait skips a check that has two transactions open at the same time.
func (e *env[Tx]) needLockWait() {
	e.Helper()
	if e.hasOneWriter {
		e.Skip("the database has one writer")
	}
}

const suite = "suite" // the name of the consumer in most checks

// longWait is the claims' limit for waiting where the wait must succeed.
const longWait = 30 * time.Second

func fingerprintOf(id string) []byte {
	return (&yekbar.Message{Payload: []byte("payload of " + id)}).Fingerprint()
}

func claim(id string) yekbar.Claim {
	return yekbar.Claim{Consumer: suite, MessageID: id, Fingerprint: fingerprintOf(id), Wait: longWait}
}

func claimsOf(ids ...string) []yekbar.Claim {
	cs := make([]yekbar.Claim, len(ids))
	for i, id := range ids {
		cs[i] = claim(id)
	}
	return cs
}

// body is the function that Attempt calls: the handler.
type body[Tx any] = func(ctx context.Context, tx Tx, fresh []int) error

// adds returns a handler that adds 1 to each of the counters.
func (e *env[Tx]) adds(keys ...string) body[Tx] {
	return func(ctx context.Context, tx Tx, _ []int) error {
		for _, key := range keys {
			if err := e.Add(ctx, tx, key, 1); err != nil {
				return err
			}
		}
		return nil
	}
}

// failing returns a handler that adds 1 to each of the counters and then fails.
func (e *env[Tx]) failing(keys ...string) body[Tx] {
	return func(ctx context.Context, tx Tx, fresh []int) error {
		return errors.Join(e.adds(keys...)(ctx, tx, fresh), errBusiness)
	}
}

// settle calls Attempt until the error is neither ErrTransient nor ErrInFlight,
// as a consumer does.
func (e *env[Tx]) settle(cs []yekbar.Claim, fn body[Tx]) ([]yekbar.Claimed, error) {
	return retry(e.ctx, func() ([]yekbar.Claimed, error) { return e.Store.Attempt(e.ctx, cs, fn) })
}

// retry calls try until the error is neither ErrTransient nor ErrInFlight.
func retry[T any](ctx context.Context, try func() (T, error)) (T, error) {
	pause := yekbar.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for n := 1; ; n++ {
		v, err := try()
		if !errors.Is(err, yekbar.ErrTransient) && !errors.Is(err, yekbar.ErrInFlight) {
			return v, err
		}
		select {
		case <-time.After(pause.Pause(n)):
		case <-ctx.Done():
			return v, err
		}
	}
}

// done calls fn with retry, and ends the check if it fails.
func (e *env[Tx]) done(what string, fn func() error) {
	e.Helper()
	get(e, what, func() (struct{}, error) { return struct{}{}, fn() })
}

// get is done for a function that returns a value.
func get[T any, Tx any](e *env[Tx], what string, fn func() (T, error)) T {
	e.Helper()
	v, err := retry(e.ctx, fn)
	if err != nil {
		e.Fatalf("%s returned error %v, want none", what, err)
	}
	return v
}

// refused calls fn with retry, and fails the check if the error is not target.
func (e *env[Tx]) refused(what string, target error, fn func() error) {
	e.Helper()
	_, err := retry(e.ctx, func() (struct{}, error) { return struct{}{}, fn() })
	if !errors.Is(err, target) {
		e.Errorf("%s returned error %v, want %v", what, err, target)
	}
}

// apply delivers one message and returns whether it was applied (true) or a
// duplicate (false). An error ends the check.
func (e *env[Tx]) apply(id string, fn body[Tx]) bool {
	e.Helper()
	got, err := e.settle(claimsOf(id), fn)
	if err != nil {
		e.Fatal(testrun.Late(fmt.Errorf("Store.Attempt for message %q returned error %w, want none", id, err)))
	}
	if len(got) != 1 {
		e.Fatalf("Attempt with one claim returned %d results, want 1", len(got))
	}
	return got[0].Fresh
}

// applyWithResult applies a new message that stores a result.
func (e *env[Tx]) applyWithResult(id, result string) {
	e.Helper()
	fresh := e.apply(id, func(_ context.Context, tx Tx, _ []int) error {
		s, err := e.Store.Bind(tx)
		if err != nil {
			return err
		}
		return s.SetResult(e.ctx, claim(id), []byte(result))
	})
	if !fresh {
		e.Fatalf("the new message %q was treated as a duplicate", id)
	}
}

// later moves the database's clock.
func (e *env[Tx]) later(d time.Duration) {
	e.Helper()
	if err := e.Later(e.ctx, d); err != nil {
		e.Fatalf("Instance.Later(%v) returned error %v", d, err)
	}
}

// wantCounter compares a counter. Like the other want functions, it is called
// while no transaction is open.
func (e *env[Tx]) wantCounter(key string, want int) {
	e.Helper()
	got, err := e.Read(e.ctx, key)
	if err != nil {
		e.Fatalf("Instance.Read(%q) returned error %v", key, err)
	}
	if got != want {
		e.Errorf("the handlers' counter %q is %d in the database, want %d", key, got, want)
	}
}

func (e *env[Tx]) wantClaims(want int) {
	e.Helper()
	got, err := e.Claims(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Claims returned error %v", err)
	}
	if got != want {
		e.Errorf("the database has %d claims, want %d", got, want)
	}
}

func (e *env[Tx]) wantHeld(want int) {
	e.Helper()
	got, err := e.Held(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Held returned error %v", err)
	}
	if got != want {
		e.Errorf("the database has %d held messages, want %d", got, want)
	}
}

// wantNothing checks that neither a claim nor a change was stored, and that the
// next delivery of the message is applied.
func (e *env[Tx]) wantNothing(id, key string) {
	e.Helper()
	e.wantClaims(0)
	e.wantCounter(key, 0)
	if e.Failed() {
		return
	}
	if !e.apply(id, e.adds(key)) {
		e.Errorf("the next delivery of %q is a duplicate although no delivery was applied: the message is lost", id)
	}
	e.wantClaims(1)
	e.wantCounter(key, 1)
}

// wantError checks that err wraps each of the targets.
func (e *env[Tx]) wantError(err error, targets ...error) {
	e.Helper()
	if err == nil {
		e.Errorf("got no error, want %v: a worker would acknowledge a message that was not applied", targets)
		return
	}
	for _, target := range targets {
		if !errors.Is(err, target) {
			e.Errorf("got error %q (%T), want one that wraps %q", err, err, target)
		}
	}
}

// wantNot checks that err wraps none of the targets.
func (e *env[Tx]) wantNot(err error, targets ...error) {
	e.Helper()
	for _, target := range targets {
		if errors.Is(err, target) {
			e.Errorf("error %q (%T) wraps %q, which is wrong here", err, err, target)
		}
	}
}

// answer describes what Attempt returned.
func answer(claimed []yekbar.Claimed, err error) string {
	if err != nil {
		return fmt.Sprintf("error %q", err)
	}
	all := make([]string, len(claimed))
	for i, c := range claimed {
		all[i] = outcome(c)
	}
	return "[" + strings.Join(all, ", ") + "]"
}

// outcome describes one claim of an answer.
func outcome(c yekbar.Claimed) string {
	switch {
	case c.Fresh:
		return "a fresh claim"
	case c.State == "":
		return "no claim"
	}
	return fmt.Sprintf("a duplicate (state %q, fingerprint %x, result %.40q, claimed at %v)", c.State, c.Fingerprint, c.Result, c.At)
}
