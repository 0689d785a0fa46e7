package storetest_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// timing is the right store with other methods for timers. A nil field keeps the right method.
type timing struct {
	*right
	set    func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error
	cancel func(ctx context.Context, s timingSession, consumer, id string) error
}

// A timingSession is a session of timing. Its field Session has the right methods.
type timingSession struct {
	storage.Session
	store timing
}

func (w timing) Bind(t tx) (yekbar.Session, error) {
	s, err := storage.Bind(w.right, t)
	return timingSession{s, w}, err
}

func (s timingSession) SetTimer(ctx context.Context, h *yekbar.HeldMessage) error {
	if s.store.set == nil {
		return s.Session.SetTimer(ctx, h)
	}
	return s.store.set(ctx, s, *h)
}

func (s timingSession) CancelTimer(ctx context.Context, consumer, id string) error {
	if s.store.cancel == nil {
		return s.Session.CancelTimer(ctx, consumer, id)
	}
	return s.store.cancel(ctx, s, consumer, id)
}

// storedTimer returns the committed timer, or nil.
func (r *right) storedTimer(ctx context.Context, consumer, id string) *yekbar.HeldMessage {
	for h, err := range r.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: id}) {
		if err == nil {
			return h
		}
	}
	return nil
}

func setsTimers(wrong func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] { return timing{right: r, set: wrong} }
}

func cancelsTimers(wrong func(ctx context.Context, s timingSession, consumer, id string) error) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] { return timing{right: r, cancel: wrong} }
}

type renewsAnyLease struct{ *right }

func (s renewsAnyLease) RenewLease(ctx context.Context, l storage.Lease, d time.Duration) (time.Time, error) {
	if h := s.storedTimer(ctx, l.Consumer, l.MessageID); h != nil {
		l.Due = h.Due
	}
	return s.right.RenewLease(ctx, l, d)
}

// prunesTimers takes each timer for an old claim.
type prunesTimers struct{ *right }

func (s prunesTimers) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	_ = s.Forget(ctx, consumer, "set-before", yekbar.Actor{Name: "pruning", Reason: "a mistake"}) // only the first call finds it
	return s.right.Prune(ctx, consumer, limit)
}

// keepsReason makes a timer due, and leaves it a timer.
type keepsReason struct{ *right }

func (s keepsReason) MakeDue(ctx context.Context, consumer, id string, _ yekbar.Version, _ yekbar.Actor) (err error) {
	if h := s.storedTimer(ctx, consumer, id); h != nil {
		_, err = s.RenewLease(ctx, storage.Lease{Consumer: consumer, MessageID: id, Due: h.Due}, 0)
	}
	return err
}

type missesKeyless struct{ *right }

func (s missesKeyless) UnorderedKeys(ctx context.Context, consumer string, keys []string) (map[string]storage.Positions, error) {
	found, err := s.right.UnorderedKeys(ctx, consumer, keys)
	delete(found, "")
	return found, err
}

var timerTwins = []twin{
	{"sets a timer outside of the transaction", []string{"timers: a change counts if, and only if, the transaction commits"},
		setsTimers(func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error {
			_, err := s.store.Hold(ctx, &h, storage.AnyVersion)
			return err
		})},
	{"moves only the time of a timer", []string{"timers: a move replaces all content, and leaves no row behind"},
		setsTimers(func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error {
			if old := s.store.storedTimer(ctx, h.Consumer, h.MessageID); old != nil {
				h.Message = old.Message
			}
			return s.Session.SetTimer(ctx, &h)
		})},
	{"sets a timer as it plans an effect", []string{"timers: SetTimer replaces a timer in any state", "timers: a firing can set and cancel its own key"},
		setsTimers(func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error {
			_, err := s.PlanEffect(ctx, &h, time.Second)
			return err
		})},
	{"cancels no dead timer", []string{"timers: CancelTimer leaves only the claim of a timer that has fired"},
		cancelsTimers(func(ctx context.Context, s timingSession, consumer, id string) error {
			if old := s.store.storedTimer(ctx, consumer, id); old != nil && old.State == yekbar.StateDead {
				return nil
			}
			return s.Session.CancelTimer(ctx, consumer, id)
		})},
	{"cancels only a timer that is committed", []string{"timers: changes wait for each other, also without a timer"},
		cancelsTimers(func(ctx context.Context, s timingSession, consumer, id string) error {
			if s.store.storedTimer(ctx, consumer, id) == nil {
				return nil
			}
			return s.Session.CancelTimer(ctx, consumer, id)
		})},
	{"cancels no timer that is leased", []string{"timers: a change waits for a firing"},
		cancelsTimers(func(ctx context.Context, s timingSession, consumer, id string) error {
			if old := s.store.storedTimer(ctx, consumer, id); old != nil && old.Due.After(old.At) {
				return nil
			}
			return s.Session.CancelTimer(ctx, consumer, id)
		})},
	{"locks all timers of a kind", []string{"timers: changes of different keys don't wait for each other"},
		setsTimers(func(ctx context.Context, s timingSession, h yekbar.HeldMessage) error {
			return errors.Join(s.Session.CancelTimer(ctx, h.Consumer, "all"), s.Session.SetTimer(ctx, &h))
		})},
	{"compares only the content of a timer", []string{"timers: a lease from before a move is void", "timers: a firing waits for a change"},
		claims(func(c *yekbar.Claim) {
			content, _, _ := strings.Cut(string(c.Version), "@")
			c.Version = yekbar.Version(content)
		})},
	{"renews the lease of a timer that was moved", []string{"timers: a lease from before a move is void"},
		func(r *right, _ *instance) yekbar.Store[tx] { return renewsAnyLease{r} }},
	{"prunes a timer that was set again", []string{"timers: Prune leaves a timer that was set again"},
		func(r *right, _ *instance) yekbar.Store[tx] { return prunesTimers{r} }},
	{"lets a timer that is made due wait for its consumer", []string{"timers: a timer that a person makes due counts as replayed"},
		func(r *right, _ *instance) yekbar.Store[tx] { return keepsReason{r} }},
	{"misses the parked messages without a key", []string{"timers: UnorderedKeys finds the parked messages that keep no order"},
		func(r *right, _ *instance) yekbar.Store[tx] { return missesKeyless{r} }},
}
