package outbox_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
)

// A path is the way of one relay to the fleet's destination.
type path struct {
	*fleet
	cut        atomic.Bool
	failsAfter time.Duration
}

func (p *path) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if p.cut.Load() {
		wait.For(ctx, p.failsAfter)
		return broker.ErrOutage
	}
	return p.fleet.Publish(ctx, ms)
}

// withPaths runs a test with three relays, for publishers that fail at once, late or never.
func withPaths(t *testing.T, test func(*fleet, []*path)) {
	for _, failsAfter := range []time.Duration{0, 10 * time.Second, time.Hour} {
		t.Run(failsAfter.String(), func(t *testing.T) {
			if failsAfter != 10*time.Second {
				testrun.Large(t)
			}
			synctest.Test(t, func(t *testing.T) {
				f := &fleet{lab: newLab(t), addedAt: map[string]time.Time{}}
				var paths []*path
				for range 3 {
					p := &path{fleet: f, failsAfter: failsAfter}
					paths = append(paths, p)
					f.pods = append(f.pods, f.pod(p, outbox.RelayConfig{PollMax: time.Second}))
					pass(1700 * time.Millisecond)
				}
				f.trade(time.Second, 30*time.Second)
				test(f, paths)
			})
		})
	}
}

func (f *fleet) wantRelays(n int) {
	f.t.Helper()
	if got := f.stats().Relays; got != n {
		f.t.Fatalf("%d relays share the lanes, want %d", got, n)
	}
}

func TestCutOffRelayStandsAside(t *testing.T) {
	for cutOff := 1; cutOff <= 2; cutOff++ {
		withPaths(t, func(f *fleet, paths []*path) {
			for _, p := range paths[:cutOff] {
				p.cut.Store(true)
			}
			f.trade(2*time.Second, 7*time.Minute)
			f.wantRelays(3 - cutOff)

			for _, p := range paths {
				p.cut.Store(false)
			}
			f.trade(5*time.Second, 5*time.Minute)
			f.wantRelays(3)
			f.wantWithin(time.Minute)
		})
	}
}

func TestLanesDoNotCircle(t *testing.T) {
	for first := range 3 {
		withPaths(t, func(f *fleet, paths []*path) {
			for _, p := range paths {
				p.cut.Store(true)
			}
			f.trade(3*time.Second, 3*time.Minute)
			for range 3 * 60 {
				pass(2 * time.Second)
				f.wantRelays(3)
			}
			for _, p := range f.pods {
				if err := p.relay.Health(); !errors.Is(err, broker.ErrOutage) {
					f.t.Errorf("the health of a relay that is cut off: %v", err)
				}
			}

			// Only one relay gets its path back. It must publish the messages of all.
			paths[first].cut.Store(false)
			f.measureFromNow()
			f.trade(time.Second, 2*time.Minute)
			f.wantWithin(time.Minute)
		})
	}
}

func TestRelayComesBackWhenTheOthersFail(t *testing.T) {
	withPaths(t, func(f *fleet, paths []*path) {
		paths[0].cut.Store(true)
		f.trade(time.Second, 90*time.Second)
		f.wantRelays(2)

		for i, p := range paths {
			p.cut.Store(i > 0)
		}
		f.trade(time.Second, 3*time.Minute)
		f.wantWithin(time.Minute)
	})
}

func TestRelayComesBackWhenTheOthersStop(t *testing.T) {
	withPaths(t, func(f *fleet, paths []*path) {
		paths[0].cut.Store(true)
		f.trade(time.Second, 90*time.Second)
		f.wantRelays(2)

		f.pods[1].stop()
		f.pods[2].stop()
		pass(6 * time.Second)
		f.wantRelays(1)
	})
}

// No other relay can show that it publishes, because no row waits when the first one stands aside.
func TestARelayReportsNoOutageAfterItsRowsWereDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{lab: newLab(t), addedAt: map[string]time.Time{}}
		for range 2 {
			p := &path{fleet: f, failsAfter: time.Hour}
			p.cut.Store(true)
			f.pods = append(f.pods, f.pod(p, outbox.RelayConfig{PollMax: time.Second}))
		}
		pass(time.Minute)

		f.add("a")
		pass(5 * time.Second)
		queue := f.store.OutboxQueue()
		must.Succeed(t, queue.Discard(t.Context(), 1, storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "a test order"}))

		pass(time.Minute)
		f.wantRelays(1)
		for _, p := range f.pods {
			must.Succeed(t, p.relay.Health())
		}
	})
}
