package storetest_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// operating is the right store with other operator's methods. A nil field keeps
// the right method.
type operating struct {
	*right
	replay    func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error
	discard   func(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error
	makeDue   func() error
	forget    func() error
	consumers func(all []yekbar.ConsumerStatus)
	applied   func(time.Time) time.Time
	paused    func(by yekbar.Actor) yekbar.Actor
	audit     func(f *yekbar.AuditFilter, e *yekbar.AuditEntry)
	by        func(by yekbar.Actor) yekbar.Actor // changes the actor of SetPaused
	record    func(e *yekbar.AuditEntry)
}

func (s operating) Record(ctx context.Context, e yekbar.AuditEntry) error {
	if s.record != nil {
		s.record(&e)
	}
	return s.right.Record(ctx, e)
}

func (s operating) Replay(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	if s.replay != nil {
		return s.replay(ctx, consumer, messageID, version, payload, by)
	}
	return s.right.Replay(ctx, consumer, messageID, version, payload, by)
}

func (s operating) Discard(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	if s.discard != nil {
		return s.discard(ctx, consumer, messageID, version, by)
	}
	return s.right.Discard(ctx, consumer, messageID, version, by)
}

func (s operating) MakeDue(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	if s.makeDue != nil {
		return s.makeDue()
	}
	return s.right.MakeDue(ctx, consumer, messageID, version, by)
}

func (s operating) Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	if s.forget != nil {
		return s.forget()
	}
	return s.right.Forget(ctx, consumer, messageID, by)
}

func (s operating) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	if s.by != nil {
		by = s.by(by)
	}
	return s.right.SetPaused(ctx, consumer, paused, by)
}

func (s operating) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	by, paused, err := s.right.Paused(ctx, consumer)
	if s.paused != nil {
		by = s.paused(by)
	}
	return by, paused, err
}

func (s operating) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	all, err := s.right.Consumers(ctx)
	if s.consumers != nil {
		s.consumers(all)
	}
	return all, err
}

func (s operating) LastApplied(ctx context.Context, consumer string) (time.Time, error) {
	at, err := s.right.LastApplied(ctx, consumer)
	if s.applied != nil {
		at = s.applied(at)
	}
	return at, err
}

func (s operating) Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error] {
	if s.audit == nil {
		return s.right.Audit(ctx, f)
	}
	s.audit(&f, &yekbar.AuditEntry{})
	return func(yield func(*yekbar.AuditEntry, error) bool) {
		for a, err := range s.right.Audit(ctx, f) {
			if err == nil {
				s.audit(&f, a)
			}
			if !yield(a, err) {
				return
			}
		}
	}
}

// operates returns a twist that changes operator's methods.
func operates(wrong func(r *right, s *operating)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		s := operating{right: r}
		wrong(r, &s)
		return s
	}
}

// sessions is another Bind.
type sessions func(t tx) (yekbar.Session, error)

func (s sessions) Bind(t tx) (yekbar.Session, error) { return s(t) }

// remembering is a session that stores results outside the database.
type remembering struct {
	yekbar.Session
	results *sync.Map
}

func (s remembering) SetResult(ctx context.Context, c yekbar.Claim, result []byte) error {
	s.results.Store(c.MessageID, result)
	return s.Session.SetResult(ctx, c, result)
}

const (
	replayed  = "Replay makes a dead message due again"
	corrected = "Replay with a new payload keeps the old one in the audit log"
	discarded = "Discard deletes a held message and keeps its claim"
)

var operatorTwins = []twin{
	{"deletes a message instead of replaying it", []string{replayed, "a dead message that is sent again and replayed is applied once"},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, _ yekbar.Version, _ []byte, by yekbar.Actor) error {
				return r.Forget(ctx, consumer, messageID, by)
			}
		})},
	{"replays messages that are not dead", []string{replayed},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
				err := r.Replay(ctx, consumer, messageID, version, payload, by)
				if errors.Is(err, yekbar.ErrNotHeld) {
					return nil
				}
				return err
			}
		})},
	{"replays the old payload instead of the new one", []string{corrected},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, version yekbar.Version, _ []byte, by yekbar.Actor) error {
				return r.Replay(ctx, consumer, messageID, version, nil, by)
			}
		})},
	{"treats an empty new payload as none", []string{corrected},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
				if len(payload) == 0 {
					payload = nil
				}
				return r.Replay(ctx, consumer, messageID, version, payload, by)
			}
		})},
	{"does not log the payload that was replaced", []string{corrected},
		operates(func(_ *right, s *operating) {
			s.audit = func(_ *yekbar.AuditFilter, a *yekbar.AuditEntry) { a.Detail = nil }
		})},
	{"does nothing in MakeDue", []string{"MakeDue makes a parked message due"},
		operates(func(_ *right, s *operating) { s.makeDue = func() error { return nil } })},
	{"deletes the claim of a discarded message", []string{discarded},
		operates(func(r *right, s *operating) {
			s.discard = func(ctx context.Context, consumer, messageID string, _ yekbar.Version, by yekbar.Actor) error {
				return r.Forget(ctx, consumer, messageID, by)
			}
		})},
	{"does nothing in Discard", []string{discarded, "of Discard and an attempt at the same time, exactly one succeeds"},
		operates(func(_ *right, s *operating) {
			s.discard = func(context.Context, string, string, yekbar.Version, yekbar.Actor) error { return nil }
		})},
	{"keeps the result of a claim that it forgets", []string{"Forget deletes a claim, so that the message is applied again", pruned},
		func(r *right, _ *instance) yekbar.Store[tx] {
			var results sync.Map
			return struct {
				altered
				sessions
			}{
				altered{r, func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
					got, err := r.Attempt(ctx, cs, fn)
					for i := range got {
						if old, ok := results.Load(cs[i].MessageID); ok && !got[i].Fresh {
							got[i].Result = old.([]byte)
						}
					}
					return got, err
				}},
				func(t tx) (yekbar.Session, error) {
					s, err := r.Bind(t)
					return remembering{s, &results}, err
				},
			}
		}},
	{"does nothing in Forget", []string{"Forget deletes a claim, so that the message is applied again"},
		operates(func(_ *right, s *operating) { s.forget = func() error { return nil } })},
	{"discards without waiting for an attempt in flight", []string{"an operator's change waits for an attempt in flight"},
		operates(func(r *right, s *operating) {
			s.discard = func(_ context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
				if err := r.Discard(canceled(), consumer, messageID, version, by); !errors.Is(err, context.Canceled) {
					return err
				}
				return nil
			}
		})},
	{"does not say who paused a consumer", []string{"SetPaused pauses and resumes one consumer"},
		operates(func(_ *right, s *operating) { s.paused = func(yekbar.Actor) yekbar.Actor { return yekbar.Actor{} } })},
	{"does not know when a message was last applied", []string{"Consumers counts each consumer's held messages"}, operates(func(_ *right, s *operating) {
		s.applied = func(time.Time) time.Time { return time.Time{} }
	})},
	{"counts dead messages as parked", []string{"Consumers counts each consumer's held messages"},
		operates(func(_ *right, s *operating) {
			s.consumers = func(all []yekbar.ConsumerStatus) {
				for i := range all {
					all[i].Parked, all[i].Dead = all[i].Parked+all[i].Dead, 0
				}
			}
		})},
	{"pauses a consumer without a name and a reason", []string{"an operator's change needs a name and a reason"},
		operates(func(_ *right, s *operating) {
			s.by = func(by yekbar.Actor) yekbar.Actor {
				if by.Validate() != nil {
					by = yekbar.Actor{Name: "unknown", Reason: "none given"}
				}
				return by
			}
		})},
	{"returns the first page of the audit log again and again", []string{"the audit log is listed newest first, in pages"},
		operates(func(_ *right, s *operating) {
			s.audit = func(f *yekbar.AuditFilter, _ *yekbar.AuditEntry) { f.After = 0 }
		})},
	{"stores names and reasons as UTF-8 text only", []string{"the audit log is listed newest first, in pages", "SetPaused pauses and resumes one consumer"},
		operates(func(_ *right, s *operating) {
			s.by = func(by yekbar.Actor) yekbar.Actor {
				by.Reason = strings.ToValidUTF8(by.Reason, "?")
				return by
			}
		})},
	{"records no detail in the audit log", []string{"Record adds an entry to the audit log"},
		operates(func(_ *right, s *operating) {
			s.record = func(e *yekbar.AuditEntry) { e.Detail = nil }
		})},
	{"logs refused actions", []string{"a refused action is not in the audit log"},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
				err := r.Replay(ctx, consumer, messageID, version, payload, by)
				if err != nil {
					err = errors.Join(err, r.SetPaused(ctx, consumer, false, by))
				}
				return err
			}
		})},
}

// pruning is the right store with another Watermark or another Prune.
type pruning struct {
	*right
	window func(w storage.Window, retention time.Duration) storage.Window
	prune  func(ctx context.Context, consumer string, limit int) (int, bool, error)
}

func (s pruning) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	w, err := s.right.Watermark(ctx, consumer, retention)
	if err == nil && s.window != nil {
		w = s.window(w, retention)
	}
	return w, err
}

func (s pruning) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	if s.prune != nil {
		return s.prune(ctx, consumer, limit)
	}
	return s.right.Prune(ctx, consumer, limit)
}

const (
	watermark = "the watermark moves at most twice as fast as the clock"
	pruned    = "Prune deletes applied claims that are older than a published watermark"
)

func prunesAs(wrong func(r *right, ctx context.Context, consumer string, limit int) (int, bool, error)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return pruning{right: r, prune: func(ctx context.Context, consumer string, limit int) (int, bool, error) {
			return wrong(r, ctx, consumer, limit)
		}}
	}
}

var retentionTwins = []twin{
	{"has a watermark before the retention has passed", []string{watermark},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return pruning{right: r, window: func(w storage.Window, retention time.Duration) storage.Window {
				w.Watermark = w.Now.Add(-retention)
				return w
			}}
		}},
	{"moves the watermark at once by the time that a consumer was down", []string{watermark},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return pruning{right: r, window: func(w storage.Window, retention time.Duration) storage.Window {
				if to := w.Now.Add(-retention); !w.Watermark.IsZero() && retention > 0 && to.After(w.Watermark) {
					w.Watermark = to
				}
				return w
			}}
		}},
	{"prunes at once after the watermark was published", []string{pruned},
		prunesAs(func(r *right, ctx context.Context, consumer string, limit int) (int, bool, error) {
			r.Store.Later(time.Minute)
			return r.Prune(ctx, consumer, limit)
		})},
	{"prunes held messages", []string{pruned},
		prunesAs(func(r *right, ctx context.Context, consumer string, limit int) (int, bool, error) {
			n, more, err := r.Prune(ctx, consumer, limit)
			if n > 0 {
				for h, herr := range r.Held(ctx, yekbar.HeldFilter{Consumer: consumer}) {
					if herr == nil {
						err = errors.Join(err, r.Forget(ctx, consumer, h.MessageID, yekbar.Actor{Name: "twin", Reason: "wrong"}))
					}
				}
			}
			return n, more, err
		})},
	{"prunes without a limit", []string{pruned},
		prunesAs(func(r *right, ctx context.Context, consumer string, _ int) (int, bool, error) {
			return r.Prune(ctx, consumer, 1000)
		})},
	{"reports the limit as the number of deleted claims", []string{pruned, "simultaneous calls of Prune delete each claim once"},
		prunesAs(func(r *right, ctx context.Context, consumer string, limit int) (int, bool, error) {
			n, more, err := r.Prune(ctx, consumer, limit)
			if n > 0 {
				n = limit
			}
			return n, more, err
		})},
}

// registering is the right store with another Register.
type registering struct {
	*right
	register func(ctx context.Context, reg storage.Registration) error
}

func (s registering) Register(ctx context.Context, reg storage.Registration) error {
	return s.register(ctx, reg)
}

func registers(wrong func(r *right, ctx context.Context, reg storage.Registration) error) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return registering{r, func(ctx context.Context, reg storage.Registration) error { return wrong(r, ctx, reg) }}
	}
}

// folding is the right store, but it ignores the case of partitions.
type folding struct{ *right }

func (s folding) SavePositions(ctx context.Context, consumer string, positions map[string]string) error {
	folded := map[string]string{}
	for partition, position := range positions {
		folded[strings.ToLower(partition)] = position
	}
	return s.right.SavePositions(ctx, consumer, folded)
}

const renamed = "a renamed consumer keeps its claims, held messages and positions"

var registryTwins = []twin{
	{"accepts a changed subscription", []string{"a changed subscription is refused until it is confirmed"},
		registers(func(r *right, ctx context.Context, reg storage.Registration) error {
			reg.Subscription = ""
			return r.Register(ctx, reg)
		})},
	{"leaves everything with a renamed consumer's former name", []string{renamed, "a consumer's former name is refused", "if both names of a renamed consumer have a claim, the applied one stays",
		"a rename pauses the former name, moves late rows, and can be reversed", "of an effect under both names, the one whose call has begun stays", "a consumer's settings are changed in turn, and follow a rename"},
		registers(func(r *right, ctx context.Context, reg storage.Registration) error {
			reg.FormerNames = nil
			return r.Register(ctx, reg)
		})},
	{"moves the claims of a former name at once", []string{"a rename with PauseFirst moves nothing yet", "a rename with PauseFirst misses no open claim"},
		registers(func(r *right, ctx context.Context, reg storage.Registration) error {
			reg.PauseFirst = false
			return r.Register(ctx, reg)
		})},
	{"compares no fingerprints in a rename", []string{"a held message that conflicts with the other name's claim becomes a dead conflict"},
		registers(func(r *right, ctx context.Context, reg storage.Registration) error {
			if err := r.Register(ctx, reg); err != nil {
				return err
			}
			for h, err := range r.Held(ctx, yekbar.HeldFilter{Consumer: reg.Consumer}) {
				if err == nil && h.Reason == yekbar.ReasonConflict {
					err = r.Forget(ctx, h.Consumer, h.MessageID, yekbar.Actor{Name: "twin", Reason: "wrong"})
				}
				if err != nil {
					return err
				}
			}
			return nil
		})},
	{"ignores the case of partitions", []string{"positions are stored by partition"},
		func(r *right, _ *instance) yekbar.Store[tx] { return folding{r} }},
}

var scheduleTwins = []twin{
	{"replaces a dead message when it is held again", []string{"a dead message that is delivered again stays dead"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			if c, err := r.Claim(ctx, h.Consumer, h.MessageID); err == nil && c.State == yekbar.StateDead {
				if err := r.Forget(ctx, h.Consumer, h.MessageID, yekbar.Actor{Name: "twin", Reason: "wrong"}); err != nil {
					return false, err
				}
			}
			return r.Hold(ctx, &h, version)
		})},
	{"holds a message that another worker has applied", []string{"a message that another worker has applied can't become dead", "a dead message that is sent again and replayed is applied once"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.Reason = yekbar.ReasonBoundary
			return r.Hold(ctx, &h, version)
		})},
	{"applies a parked message without looking at its claim", []string{"of a parked copy and the broker's copy at the same time, one is applied", "Claim.FromParked applies a parked message once"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			if !cs[0].FromParked {
				return r.Attempt(ctx, cs, fn)
			}
			return []yekbar.Claimed{{Fresh: true}}, r.apart(ctx, cs, fn)
		})},
}
