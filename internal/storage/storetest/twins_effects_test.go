package storetest_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// planning is the right store with another effect session. A nil field keeps the
// right method.
type planning struct {
	*right
	plan func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error)
	end  func(ctx context.Context, consumer, messageID string) error
}

type planner struct {
	storage.Session
	p planning
}

func (p planning) Bind(t tx) (yekbar.Session, error) {
	s, err := p.right.Bind(t)
	if err != nil {
		return nil, err
	}
	return planner{s.(storage.Session), p}, nil
}

func (s planner) PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
	if s.p.plan != nil {
		return s.p.plan(ctx, s.Session, h, wait)
	}
	return s.Session.PlanEffect(ctx, h, wait)
}

func (s planner) EndEffect(ctx context.Context, consumer, messageID string) error {
	if s.p.end != nil {
		return s.p.end(ctx, consumer, messageID)
	}
	return s.Session.EndEffect(ctx, consumer, messageID)
}

// plans returns a twist that changes effect sessions.
func plans(wrong func(r *right, p *planning)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		p := planning{right: r}
		wrong(r, &p)
		return p
	}
}

// apartIn calls fn with a session of another transaction, and commits it.
func (r *right) apartIn(ctx context.Context, fn func(s storage.Session) error) error {
	return r.apart(ctx, nil, func(_ context.Context, t tx, _ []int) error {
		s, err := r.Bind(t)
		if err != nil {
			return err
		}
		return fn(s.(storage.Session))
	})
}

// calling is the right store that records calls otherwise. A nil field keeps the
// right method.
type calling struct {
	*right
	begin   func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error)
	undo    func(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (bool, error)
	answer  func(ctx context.Context, consumer, messageID string, answer []byte) error
	found   func(ids []string, found map[string]storage.EffectCalls)
	anyway  func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error
	forget  func(ctx context.Context, consumer, messageID string, by yekbar.Actor) error
	reg     func(ctx context.Context, reg storage.Registration) error
	done    func(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error
	repeat  func(ctx context.Context, consumer, messageID string, version yekbar.Version, key string, by yekbar.Actor) error
	assumed func(ctx context.Context, consumer string, by yekbar.Actor) (int, error)
}

func (s calling) BeginCall(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	if s.begin != nil {
		return s.begin(ctx, consumer, messageID, version, repeat)
	}
	return s.right.BeginCall(ctx, consumer, messageID, version, repeat)
}

func (s calling) UndoCalls(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (bool, error) {
	if s.undo != nil {
		return s.undo(ctx, consumer, messageID, c)
	}
	return s.right.UndoCalls(ctx, consumer, messageID, c)
}

func (s calling) SetAnswer(ctx context.Context, consumer, messageID string, answer []byte) error {
	if s.answer != nil {
		return s.answer(ctx, consumer, messageID, answer)
	}
	return s.right.SetAnswer(ctx, consumer, messageID, answer)
}

func (s calling) FindCalls(ctx context.Context, consumer string, ids []string) (map[string]storage.EffectCalls, error) {
	found, err := s.right.FindCalls(ctx, consumer, ids)
	if s.found != nil {
		s.found(ids, found)
	}
	return found, err
}

func (s calling) ReplayAnyway(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	if s.anyway != nil {
		return s.anyway(ctx, consumer, messageID, version, payload, by)
	}
	return s.right.ReplayAnyway(ctx, consumer, messageID, version, payload, by)
}

func (s calling) Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	if s.forget != nil {
		return s.forget(ctx, consumer, messageID, by)
	}
	return s.right.Forget(ctx, consumer, messageID, by)
}

func (s calling) Register(ctx context.Context, reg storage.Registration) error {
	if s.reg != nil {
		return s.reg(ctx, reg)
	}
	return s.right.Register(ctx, reg)
}

func (s calling) EffectDone(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error {
	if s.done != nil {
		return s.done(ctx, consumer, messageID, version, answer, by)
	}
	return s.right.EffectDone(ctx, consumer, messageID, version, answer, by)
}

func (s calling) RepeatEffect(ctx context.Context, consumer, messageID string, version yekbar.Version, key string, by yekbar.Actor) error {
	if s.repeat != nil {
		return s.repeat(ctx, consumer, messageID, version, key, by)
	}
	return s.right.RepeatEffect(ctx, consumer, messageID, version, key, by)
}

func (s calling) AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (int, error) {
	if s.assumed != nil {
		return s.assumed(ctx, consumer, by)
	}
	return s.right.AssumeCalled(ctx, consumer, by)
}

// calls returns a twist that changes how calls are recorded.
func calls(wrong func(r *right, s *calling)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		s := calling{right: r}
		wrong(r, &s)
		return s
	}
}

// undoAll undoes all calls of an effect, whoever has begun them.
func (r *right) undoAll(ctx context.Context, consumer, messageID string) (bool, error) {
	found, err := r.FindCalls(ctx, consumer, []string{messageID})
	if err != nil {
		return false, err
	}
	return r.UndoCalls(ctx, consumer, messageID, found[messageID])
}

const (
	committed      = "effects: an effect is planned if, and only if, the transaction commits"
	plannedOnce    = "effects: the second plan of an ID returns the stored claim and changes nothing"
	oneWaits       = "effects: of two transactions that plan the same ID, one waits"
	plannedInOrder = "effects: ordered effects keep the order of the calls and of the commits"
	ended          = "effects: the record of an effect's calls is deleted if, and only if, the transaction commits"
	oneCall        = "effects: without a time for repeats, one of 20 callers begins the call"
	calledAgain    = "effects: a call is repeated only within a time after the first one"
	undone         = "effects: of two processes that find a call undone, one begins the next"
	answered       = "effects: a known answer ends the calls"
	remembered     = "effects: a call that has begun is remembered until the message is forgotten"
	doneByHand     = "effects: EffectDone stores the answer and makes the effect due"
	again          = "effects: RepeatEffect lets a worker make the call of a dead effect again"
	assumed        = "effects: AssumeCalled records a call for each held effect that may have been called"
)

var effectTwins = []twin{
	{"plans effects in a transaction of its own", []string{committed, oneWaits}, plans(func(r *right, p *planning) {
		p.plan = func(ctx context.Context, _ storage.Session, h *yekbar.HeldMessage, wait time.Duration) (got yekbar.Claimed, err error) {
			err = r.apartIn(ctx, func(s storage.Session) error {
				got, err = s.PlanEffect(ctx, h, wait)
				return err
			})
			return got, err
		}
	})},
	{"plans effects without their headers", []string{committed}, plans(func(_ *right, p *planning) {
		p.plan = func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
			bare := *h
			bare.Message.Header = nil
			return s.PlanEffect(ctx, &bare, wait)
		}
	})},
	{"replaces an effect that is planned again", []string{plannedOnce}, plans(func(r *right, p *planning) {
		p.plan = func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
			got, err := s.PlanEffect(ctx, h, wait)
			if err == nil && !got.Fresh {
				_, _ = r.Hold(canceled(), h, storage.AnyVersion) // it fails while this transaction has planned the effect
			}
			return got, err
		}
	})},
	{"returns the fingerprint of the second plan", []string{plannedOnce}, plans(func(_ *right, p *planning) {
		p.plan = func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
			got, err := s.PlanEffect(ctx, h, wait)
			got.Fingerprint = h.Fingerprint
			return got, err
		}
	})},
	{"treats an effect that another transaction plans as planned", []string{oneWaits}, plans(func(_ *right, p *planning) {
		p.plan = func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
			got, err := s.PlanEffect(ctx, h, wait)
			if errors.Is(err, yekbar.ErrInFlight) {
				return yekbar.Claimed{State: yekbar.StateParked}, nil
			}
			return got, err
		}
	})},
	{"does not order effects", []string{plannedInOrder}, plans(func(_ *right, p *planning) {
		p.plan = func(ctx context.Context, s storage.Session, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
			free := *h
			free.Ordered = false
			return s.PlanEffect(ctx, &free, wait)
		}
	})},
	{"plans the effects of a transaction at its end, the last one first", []string{plannedInOrder}, plansLater},
	{"deletes the record of an effect's calls at once", []string{ended}, plans(func(r *right, p *planning) {
		p.end = func(ctx context.Context, consumer, messageID string) error {
			return r.apartIn(ctx, func(s storage.Session) error { return s.EndEffect(ctx, consumer, messageID) })
		}
	})},
	{"keeps the record of an applied effect's calls", []string{ended}, plans(func(_ *right, p *planning) {
		p.end = func(context.Context, string, string) error { return nil }
	})},

	{"looks for an earlier call, and then records one", []string{oneCall}, calls(func(r *right, s *calling) {
		var looked atomic.Int32
		second := make(chan struct{}) // closed when two callers have looked
		s.begin = func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			found, err := r.FindCalls(ctx, consumer, []string{messageID})
			if err != nil || len(found) > 0 {
				return found[messageID], false, err
			}
			if looked.Add(1) == 2 {
				close(second)
			}
			<-second
			return r.BeginCall(ctx, consumer, messageID, version, math.MaxInt64)
		}
	})},
	{"trusts the clock if a call must never be repeated", []string{oneCall}, calls(func(r *right, s *calling) {
		s.begin = func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			return r.BeginCall(ctx, consumer, messageID, version, max(repeat, 1))
		}
	})},
	{"counts the time for repeats from the last call", []string{calledAgain}, calls(func(r *right, s *calling) {
		s.begin = func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			found, err := r.FindCalls(ctx, consumer, []string{messageID})
			if c := found[messageID]; err != nil || c.Now.Sub(c.CalledAt) >= repeat {
				return c, false, err
			}
			return r.BeginCall(ctx, consumer, messageID, version, math.MaxInt64)
		}
	})},
	{"counts the time for repeats from a call that was undone", []string{calledAgain}, calls(func(r *right, s *calling) {
		s.undo = func(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (bool, error) {
			return true, nil
		}
	})},
	{"never repeats a call for a very long time", []string{calledAgain}, calls(func(r *right, s *calling) {
		s.begin = func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			return r.BeginCall(ctx, consumer, messageID, version, repeat+time.Second) // it overflows
		}
	})},
	{"undoes calls that it was not asked to undo", []string{undone}, calls(func(r *right, s *calling) {
		s.undo = func(ctx context.Context, consumer, messageID string, _ storage.EffectCalls) (bool, error) {
			return r.undoAll(ctx, consumer, messageID)
		}
	})},
	{"stores an empty answer as none", []string{answered}, calls(func(r *right, s *calling) {
		s.answer = func(ctx context.Context, consumer, messageID string, answer []byte) error {
			if len(answer) == 0 {
				return nil
			}
			return r.SetAnswer(ctx, consumer, messageID, answer)
		}
	})},
	{"stores an answer to a call that has not begun", []string{answered}, calls(func(r *right, s *calling) {
		s.answer = func(ctx context.Context, consumer, messageID string, answer []byte) error {
			return r.EffectDone(ctx, consumer, messageID, storage.AnyVersion, answer, yekbar.Actor{Name: "twin", Reason: "wrong"})
		}
	})},
	{"begins the call of an effect that is just being applied", []string{"effects: a call begins only while the message is parked"}, calls(func(r *right, s *calling) {
		s.begin = func(_ context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			c, begun, err := r.BeginCall(canceled(), consumer, messageID, version, repeat)
			if errors.Is(err, context.Canceled) { // it would have waited
				return c, true, nil
			}
			return c, begun, err
		}
	})},
	{"returns a record for each ID", []string{"effects: FindCalls returns only the effects that have a record"}, calls(func(_ *right, s *calling) {
		s.found = func(ids []string, found map[string]storage.EffectCalls) {
			for _, id := range ids {
				found[id] = found[id] //nolint:staticcheck // it adds the missing ones
			}
		}
	})},

	{"forgets the calls of an effect that is replayed", []string{remembered}, calls(func(r *right, s *calling) {
		s.anyway = func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
			_, err := r.undoAll(ctx, consumer, messageID)
			return errors.Join(err, r.ReplayAnyway(ctx, consumer, messageID, version, payload, by))
		}
	})},
	{"keeps the calls of a forgotten effect", []string{remembered}, calls(func(r *right, s *calling) {
		s.forget = func(ctx context.Context, consumer, id string, by yekbar.Actor) error {
			return r.Discard(ctx, consumer, id, storage.AnyVersion, by)
		}
	})},
	{"loses the calls of a renamed consumer's effects", []string{"effects: a renamed consumer's effects keep their calls"}, calls(func(r *right, s *calling) {
		s.reg = func(ctx context.Context, reg storage.Registration) error {
			err := r.Register(ctx, reg)
			_, undoErr := r.undoAll(ctx, reg.Consumer, "e-1")
			return errors.Join(err, undoErr)
		}
	})},
	{"does not make an effect due whose answer a person gives", []string{doneByHand}, calls(func(r *right, s *calling) {
		s.done = func(ctx context.Context, consumer, messageID string, _ yekbar.Version, answer []byte, _ yekbar.Actor) error {
			return r.SetAnswer(ctx, consumer, messageID, answer)
		}
	})},
	{"replaces a stored answer by an empty one", []string{doneByHand}, calls(func(r *right, s *calling) {
		s.done = func(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error {
			return r.EffectDone(ctx, consumer, messageID, version, append([]byte{}, answer...), by)
		}
	})},
	{"only replays an effect that is to be repeated", []string{again}, calls(func(r *right, s *calling) {
		s.repeat = func(ctx context.Context, consumer, messageID string, version yekbar.Version, _ string, by yekbar.Actor) error {
			return r.ReplayAnyway(ctx, consumer, messageID, version, nil, by)
		}
	})},
	{"repeats an effect with the planned key", []string{again}, calls(func(r *right, s *calling) {
		s.repeat = func(ctx context.Context, consumer, messageID string, version yekbar.Version, _ string, by yekbar.Actor) error {
			return r.RepeatEffect(ctx, consumer, messageID, version, "", by)
		}
	})},
	{"assumes no calls", []string{assumed}, calls(func(_ *right, s *calling) {
		s.assumed = func(context.Context, string, yekbar.Actor) (int, error) { return 0, nil }
	})},
	{"settles effects without a name and a reason", []string{"an operator's change needs a name and a reason"}, calls(func(r *right, s *calling) {
		s.assumed = func(ctx context.Context, consumer string, _ yekbar.Actor) (int, error) {
			return r.AssumeCalled(ctx, consumer, yekbar.Actor{Name: "twin", Reason: "wrong"})
		}
	})},
}

// plansLater is a twist that collects the effects of an attempt until the handler
// has returned.
func plansLater(r *right, _ *instance) yekbar.Store[tx] {
	var mu sync.Mutex
	var collected []*yekbar.HeldMessage
	p := planning{right: r, plan: func(_ context.Context, _ storage.Session, h *yekbar.HeldMessage, _ time.Duration) (yekbar.Claimed, error) {
		mu.Lock()
		defer mu.Unlock()
		collected = append(collected, h)
		return yekbar.Claimed{Fresh: true}, nil
	}}
	return struct {
		altered
		sessions
	}{altered{r, func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
		return r.Attempt(ctx, cs, func(ctx context.Context, t tx, fresh []int) error {
			if err := fn(ctx, t, fresh); err != nil {
				return err
			}
			s, err := r.Bind(t)
			mu.Lock()
			defer mu.Unlock()
			for _, h := range slices.Backward(collected) {
				_, planErr := s.(storage.Session).PlanEffect(ctx, h, 0)
				err = errors.Join(err, planErr)
			}
			collected = nil
			return err
		})
	}}, p.Bind}
}
