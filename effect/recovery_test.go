package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// The tests named TestRecovery… are rows of the tables "Time to recover" in test/cmd/soak/BENCHMARKS.md.

// A pod is the store of one process. While it is frozen, its writes wait.
type pod struct {
	*memtest.Store
	thaw     atomic.Int64 // Unix time
	renewals atomic.Int64
}

func (p *pod) awaitThaw() { wait.For(context.Background(), time.Until(time.Unix(p.thaw.Load(), 0))) }

func (p *pod) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	p.awaitThaw()
	return p.Store.TakeDue(ctx, consumer, limit, lease)
}

func (p *pod) RenewLease(ctx context.Context, l storage.Lease, d time.Duration) (time.Time, error) {
	p.awaitThaw()
	p.renewals.Add(1)
	return p.Store.RenewLease(ctx, l, d)
}

func (p *pod) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	p.awaitThaw()
	return p.Store.Hold(ctx, h, version)
}

func inLab(t *testing.T, name string, test func(lab)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newLab(t)) }) })
}

// startPod runs a worker until the test ends.
func (l lab) startPod(do effect.DoFunc, c effect.Config, wc worker.Config) *pod {
	p := &pod{Store: l.store}
	e, err := effect.New(name, p, do, put, c)
	if err != nil {
		l.Fatal(err)
	}
	wc.Logger = slog.New(slog.DiscardHandler)
	w, err := e.Worker(wc)
	if err != nil {
		l.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- w.Run(l.Context()) }()
	l.Cleanup(func() {
		if err := <-ended; err != nil {
			l.Error(err)
		}
	})
	return p
}

func (l lab) planMany(prefix string, n int) (ids []string) {
	var ms []*yekbar.Message
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
		ms = append(ms, order(ids[i]))
	}
	l.plan(l.effect(new(bank).charge, nil, effect.Config{}), ms...)
	return ids
}

// within waits until the effects are in a state, and returns how long that took.
func (l lab) within(limit time.Duration, want yekbar.State, ids []string) time.Duration {
	l.Helper()
	began := time.Now()
	for _, id := range ids {
		for l.state(id) != want {
			wait.For(l.Context(), 250*time.Millisecond)
			if time.Since(began) > limit {
				l.Fatalf("after %v, effect %s is %s", limit, id, l.state(id))
			}
		}
	}
	l.Logf("%v of %v", time.Since(began), limit)
	return time.Since(began)
}

// Until the process thaws, the others can't tell it from a killed one.
func TestRecoveryFromAFreezeInACall(t *testing.T) {
	done := func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, true, nil }
	for name, c := range map[string]struct {
		config      effect.Config
		worker      worker.Config
		least, most time.Duration
		state       yekbar.State
		repeats     int
	}{
		"Repeat":       {effect.Config{Repeat: time.Hour}, worker.Config{}, 30 * time.Second, 55 * time.Second, yekbar.StateApplied, 8},
		"Ask":          {effect.Config{Ask: done}, worker.Config{}, 59 * time.Second, 65 * time.Second, yekbar.StateApplied, 0},
		"neither":      {effect.Config{}, worker.Config{}, 30 * time.Second, 55 * time.Second, yekbar.StateDead, 0},
		"StartTimeout": {effect.Config{Ask: done}, worker.Config{StartTimeout: 2 * time.Minute}, 119 * time.Second, 125 * time.Second, yekbar.StateApplied, 0},
	} {
		inLab(t, name, func(l lab) {
			const freeze = 160 * time.Second
			ids, second := l.planMany("o", 8), new(bank)
			first := l.startPod(func(context.Context, *effect.Call) ([]byte, error) {
				wait.For(l.Context(), freeze)
				return nil, nil
			}, c.config, c.worker)
			wait.For(l.Context(), time.Second)
			first.thaw.Store(time.Now().Add(freeze).Unix())
			defer first.awaitThaw()
			l.startPod(func(ctx context.Context, call *effect.Call) ([]byte, error) {
				wait.For(ctx, 5*time.Second) // too slow to be repeated one by one
				return second.charge(ctx, call)
			}, c.config, c.worker)
			if took := l.within(c.most, c.state, ids); took < c.least {
				l.Errorf("the effects were taken over after %v, while their calls may have run", took)
			}
			l.within(3*time.Minute, yekbar.StateApplied, ids)
			second.wantCalls(l.T, c.repeats, c.repeats)
		})
	}
}

func TestRecoveryFromAFailingTenant(t *testing.T) {
	testrun.Large(t)
	for name, failure := range map[string]error{"refused": effect.NotDone(errTimeout), "unclear": errTimeout} {
		inLab(t, name, func(l lab) {
			l.planMany("bad", 1000)
			l.startPod(func(_ context.Context, c *effect.Call) ([]byte, error) {
				if strings.HasPrefix(c.ID, "bad") {
					return nil, failure
				}
				return nil, nil
			}, effect.Config{Repeat: 23 * time.Hour}, worker.Config{})
			l.within(time.Minute, yekbar.StateApplied, l.planMany("good", 20))
			wait.For(l.Context(), 30*time.Second)
			l.within(time.Minute, yekbar.StateApplied, l.planMany("later", 20))
		})
	}
}

func TestRecoveryFromManyUnclearCalls(t *testing.T) {
	done := func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, true, nil }
	for kind, c := range map[string]effect.Config{"for a person": {}, "for Ask": {Ask: done}} {
		inLab(t, kind, func(l lab) {
			l.planMany("restored", 300)
			if _, err := l.store.AssumeCalled(l.Context(), name, person); err != nil {
				l.Fatal(err)
			}
			b := new(bank)
			l.startPod(b.charge, c, worker.Config{})
			l.within(20*time.Second, yekbar.StateApplied, l.planMany("new", 5))
			b.wantCalls(l.T, 5, 5)
		})
	}
}

func TestRecoveryFromAnUnreachableProvider(t *testing.T) {
	awayFor := func(d time.Duration) *bank {
		back := time.Now().Add(d)
		return &bank{answers: func(int) error {
			if time.Now().Before(back) {
				return effect.Unreachable(errors.New("connection refused"))
			}
			return nil
		}}
	}
	for _, outage := range []time.Duration{40 * time.Second, 3 * time.Minute} {
		inLab(t, fmt.Sprint("for ", outage), func(l lab) {
			ids, b := l.planMany("o", 100), awayFor(outage)
			for range 3 {
				l.startPod(b.charge, effect.Config{}, worker.Config{})
			}
			wait.For(l.Context(), outage)
			l.within(6*time.Second, yekbar.StateApplied, ids)
		})
	}
	inLab(t, "for one process", func(l lab) {
		ids := l.planMany("o", 100)
		l.startPod(awayFor(time.Hour).charge, effect.Config{}, worker.Config{})
		wait.For(l.Context(), time.Second)
		l.startPod(new(bank).charge, effect.Config{}, worker.Config{})
		l.within(50*time.Second, yekbar.StateApplied, ids)
	})
}

func TestProbesStaySlowIfTheyMakeEffectsUnknown(t *testing.T) {
	for _, repeat := range []time.Duration{0, 10 * time.Minute} {
		inLab(t, fmt.Sprint("Repeat ", repeat), func(l lab) {
			l.planMany("o", 200)
			var calls atomic.Int64
			l.startPod(func(context.Context, *effect.Call) ([]byte, error) {
				calls.Add(1)
				return nil, errTimeout
			}, effect.Config{Repeat: repeat}, worker.Config{})
			wait.For(l.Context(), time.Minute)
			if calls.Load() > 70 {
				l.Errorf("%d calls in a minute", calls.Load())
			}
		})
	}
}

func TestOnlyLongCallsRenewTheirLeases(t *testing.T) {
	for takes, want := range map[time.Duration]int64{3 * time.Second: 0, 25 * time.Second: 6} {
		inLab(t, takes.String(), func(l lab) {
			ids := l.planMany("o", 1)
			p := l.startPod(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
				wait.For(ctx, takes)
				return nil, nil
			}, effect.Config{}, worker.Config{})
			l.within(takes+time.Second, yekbar.StateApplied, ids)
			if p.renewals.Load() != want {
				l.Errorf("%d renewals, want %d", p.renewals.Load(), want)
			}
		})
	}
}
