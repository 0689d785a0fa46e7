package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// A rateLab has three workers in virtual time. One failed attempt makes an effect dead.
type rateLab struct {
	lab
	*memtest.Store
	worker         worker.Config
	key            string // the ordering key of all effects
	leases, starts atomic.Int32
	rateReads      atomic.Int32
	refusedTurns   atomic.Int32
	leasedUntil    sync.Map // by ID
	stop           func()

	mu    sync.Mutex
	began time.Time
	times []time.Duration // of the requests
	ids   []string
}

func inRateLab(t *testing.T, test func(*rateLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		test(&rateLab{lab: l, Store: l.store, began: time.Now(), worker: worker.Config{MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler)}})
	})
}

func (l *rateLab) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	hs, err := l.store.TakeDue(ctx, consumer, limit, lease)
	l.leases.Add(int32(len(hs)))
	for _, h := range hs {
		l.leasedUntil.Store(h.MessageID, time.Now().Add(lease))
	}
	return hs, err
}

func (l *rateLab) RenewLease(ctx context.Context, lease storage.Lease, d time.Duration) (time.Time, error) {
	due, err := l.store.RenewLease(ctx, lease, d)
	l.leasedUntil.Store(lease.MessageID, due)
	return due, err
}

func (l *rateLab) TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (time.Duration, bool, error) {
	untilTurn, taken, err := l.store.TakeTurn(ctx, consumer, interval, within)
	if !taken {
		l.refusedTurns.Add(1)
	}
	return untilTurn, taken, err
}

func (l *rateLab) ReadRate(ctx context.Context, consumer string) (storage.EffectRate, error) {
	l.rateReads.Add(1)
	return l.store.ReadRate(ctx, consumer)
}

func (l *rateLab) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	if l.state(id) != "" { // otherwise it is the record of a self-pause
		l.starts.Add(1)
	}
	return l.store.Start(ctx, consumer, id, within)
}

// request notes a request, and returns its number, from 1.
func (l *rateLab) request(c *effect.Call) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times, l.ids = append(l.times, time.Since(l.began)), append(l.ids, c.ID)
	return len(l.times)
}

// perform plans n effects and starts the workers. The first requests get errs.
func (l *rateLab) perform(n int, c effect.Config, errs ...error) {
	c.Timeout = time.Second
	e, err := effect.New[tx](name, l, func(ctx context.Context, call *effect.Call) ([]byte, error) {
		if end, _ := ctx.Deadline(); time.Until(end) != c.Timeout {
			l.Errorf("the call has only %v", time.Until(end))
		}
		if until, _ := l.leasedUntil.Load(call.ID); time.Until(until.(time.Time)) < c.Timeout {
			l.Errorf("the call of %s can outlast its lease", call.ID)
		}
		defer wait.For(l.Context(), time.Millisecond) // meanwhile the other workers take turns
		return nil, failures(errs...)(l.request(call))
	}, nil, c)
	if err != nil {
		l.Fatal(err)
	}
	for i := range n {
		l.plan(e, &yekbar.Message{ID: fmt.Sprint(i), OrderingKey: l.key})
	}
	ctx, cancel := context.WithCancel(l.Context())
	var workers sync.WaitGroup
	l.stop = func() { cancel(); workers.Wait() }
	l.Cleanup(l.stop)
	for range 3 {
		w, err := e.Worker(l.worker)
		if err != nil {
			l.Fatal(err)
		}
		workers.Go(func() {
			if err := w.Run(ctx); err != nil {
				l.Error(err)
			}
		})
	}
}

// finish stops the workers after d. All effects must be done, with this number of requests
// that are at least apart.
func (l *rateLab) finish(d time.Duration, requests int, apart time.Duration) {
	l.Helper()
	wait.For(l.Context(), d)
	l.stop()
	if held, err := l.CountHeld(l.Context(), name); err != nil || held.Parked+held.Dead > 0 || len(l.times) != requests {
		l.Fatalf("%d requests, want %d; %d effects are parked, %d dead; %v", len(l.times), requests, held.Parked, held.Dead, err)
	}
	for i := range requests - 1 {
		if gap := l.times[i+1] - l.times[i]; gap < apart {
			l.Fatalf("request %d follows after %v, want %v", i+2, gap, apart)
		}
	}
}

func tooMany(pause time.Duration) error {
	return effect.RetryAllAfter(effect.NotDone(errors.New("too many requests")), pause)
}

func TestWorkersShareTheRate(t *testing.T) {
	for _, apart := range []time.Duration{2 * time.Millisecond, 200 * time.Millisecond, 1250 * time.Millisecond, 8 * time.Second} {
		inRateLab(t, func(l *rateLab) {
			l.perform(100, effect.Config{Rate: 1 / apart.Seconds()})
			l.finish(100*apart, 100, apart)

			// All three workers may see the same free turn, and lease an effect for it. If the next
			// turn is more than a lease away, the two losers let go of their effects.
			var mostRefused int32
			if apart == 8*time.Second {
				mostRefused = 2 * 100
			}
			refused := l.refusedTurns.Load()
			if refused > mostRefused {
				l.Errorf("%v apart: %d effects were leased without a turn, want at most %d", apart, refused, mostRefused)
			}

			if leases := l.leases.Load() - refused; leases != 100 || l.starts.Load() != 100 {
				l.Errorf("%v apart: %d leases with a turn and %d starts, want one for each effect", apart, leases, l.starts.Load())
			}
		})
	}
}

func TestIdleWorkersDoNotReadTheRate(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.perform(5, effect.Config{Rate: 10})
		wait.For(l.Context(), 5*time.Second)
		l.rateReads.Store(0)
		l.finish(time.Minute, 5, 100*time.Millisecond)
		if l.rateReads.Load() > 0 {
			l.Errorf("%d reads in an idle minute", l.rateReads.Load())
		}
	})
}

func TestAPauseHoldsUpAllWorkers(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{-1: time.Second, 5 * time.Second: 5 * time.Second, effect.Forever: 15 * time.Minute} {
		inRateLab(t, func(l *rateLab) {
			l.perform(50, effect.Config{Rate: 10}, tooMany(asked))
			l.finish(want+10*time.Second, 51, 100*time.Millisecond)
			if l.times[1] < want || l.starts.Load() != 51 || l.leases.Load() > 100 {
				l.Errorf("the next call came after %v, want %v; %d starts, %d leases", l.times[1], want, l.starts.Load(), l.leases.Load())
			}
		})
	}
}

func TestPausesCostNoAttemptAndKeepTheOrder(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.key = "ann"
		l.perform(5, effect.Config{Rate: 1}, slices.Repeat([]error{tooMany(2 * time.Second)}, 30)...)
		l.finish(2*time.Minute, 35, time.Second)
		if !slices.IsSorted(l.ids) {
			l.Errorf("the order is %v", l.ids)
		}
	})
}

func TestWithoutARateOnlyTheRefusedCallWaits(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.key = "ann"
		l.worker.DeadKeys = worker.GoOn
		l.perform(2, effect.Config{}, tooMany(time.Minute))
		wait.For(l.Context(), 5*time.Second)
		l.wantState("0", yekbar.StateDead, yekbar.ReasonAttempts)
		l.wantState("1", yekbar.StateApplied, "")
	})
}

func TestQuestionsTakeTurns(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.perform(1, effect.Config{Rate: 0.1, Ask: func(_ context.Context, c *effect.Call) ([]byte, bool, error) {
			return nil, false, failures(nil, effect.RetryAllAfter(errTimeout, time.Minute))(l.request(c))
		}}, errTimeout)
		l.finish(2*time.Minute, 4, 10*time.Second)
		if l.times[2] < l.times[1]+time.Minute {
			l.Errorf("requests at %v", l.times)
		}
	})
}

func TestWaitingRepeatsNoCallWhoseKeyIsForgotten(t *testing.T) {
	for _, c := range []effect.Config{{Rate: 1}, {Rate: 0.01, Repeat: time.Minute}} {
		inRateLab(t, func(l *rateLab) {
			l.perform(1, c, effect.RetryAllAfter(errTimeout, time.Second))
			wait.For(l.Context(), 2*time.Minute)
			l.wantState("0", yekbar.StateDead, yekbar.ReasonUnknown)
		})
	}
}

func TestWaitingEffectsStopAtOnce(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.perform(5, effect.Config{Rate: 10}, tooMany(10*time.Second))
		wait.For(l.Context(), 5*time.Second)
		l.stop()
		due, err := l.TakeDue(l.Context(), name, 9, time.Minute)
		if took := time.Since(l.began); took != 5*time.Second || l.starts.Load() != 1 || len(due) != 4 || err != nil {
			l.Errorf("stopped at %v after %d starts; %d effects are due; %v", took, l.starts.Load(), len(due), err)
		}
	})
}

func TestWaitingEffectsObeyTheOperator(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		l.perform(5, effect.Config{Rate: 10}, tooMany(20*time.Second))
		wait.For(l.Context(), 5*time.Second)
		err := l.SetPaused(l.Context(), name, true, person)
		wait.For(l.Context(), 30*time.Second)
		if err := errors.Join(err, l.SetPaused(l.Context(), name, false, person)); err != nil {
			l.Fatal(err)
		}
		l.finish(time.Minute, 6, 100*time.Millisecond)
		if l.times[1] < 35*time.Second {
			l.Errorf("requests at %v", l.times)
		}
	})
}

// A retryLater is a transport that answers with its status.
type retryLater int

func (s retryLater) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(s), Header: http.Header{"Retry-After": {"60"}}}, nil
}

func TestWhichRetryAfterConcernsAllCalls(t *testing.T) {
	elsewhere := func(r *http.Request, _ *effect.Call) error { r.URL.Host = "127.0.0.1:2"; return nil }
	for i, c := range []struct {
		status retryLater
		http   effect.HTTP
		all    bool
	}{
		{429, effect.HTTP{}, true}, {503, effect.HTTP{}, true}, {401, effect.HTTP{}, true}, {409, effect.HTTP{}, false},
		{429, effect.HTTP{RetryAfterPerCall: true}, false}, {429, effect.HTTP{Prepare: elsewhere}, false},
	} {
		inRateLab(t, func(l *rateLab) {
			c.http.URL, c.http.Client = "http://"+closedPort, &http.Client{Transport: c.status}
			e := l.effect(c.http.Do, nil, effect.Config{Rate: 1})
			l.plan(e, order("o1"))
			l.runUntil(e, worker.Config{}, func() bool { return time.Since(l.began) > time.Second })
			if r, err := l.ReadRate(l.Context(), name); err != nil || (r.Pause() > 0) != c.all {
				l.Errorf("case %d: the pause is %v; %v", i, r.Pause(), err)
			}
		})
	}
}

func TestWrongRates(t *testing.T) {
	for _, rate := range []float64{-1, 1e-9, float64(time.Second), math.NaN(), math.Inf(1)} {
		if _, err := effect.New(name, memtest.New(), (&bank{}).charge, nil, effect.Config{Rate: rate}); err == nil || !strings.Contains(err.Error(), "Config.Rate") {
			t.Errorf("%v: %v", rate, err)
		}
	}
}

func TestARenamedEffectKeepsItsPause(t *testing.T) {
	inRateLab(t, func(l *rateLab) {
		const pause = 10 * time.Minute
		must.Succeed(l, l.store.PauseCalls(l.Context(), "former", pause))
		l.worker.FormerNames = []string{"former"}
		l.perform(1, effect.Config{Rate: 10})
		l.finish(2*pause, 1, 0)
		if l.times[0] < pause {
			l.Errorf("the call came after %v, within the pause", l.times[0])
		}
	})
}
