package outbox_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
)

// A fleet is three relays with the default settings. It is also their destination, and
// measures how long messages take.
type fleet struct {
	*lab
	recorder
	pods []*pod
	keys []string

	timesMu sync.Mutex
	addedAt map[string]time.Time // by payload, until it arrives
	from    time.Time            // waiting before then doesn't count
	longest time.Duration
}

// withFleets runs a test several times, each at another point between two renewals.
func withFleets(t *testing.T, test func(*fleet)) {
	for offset := time.Duration(0); offset < 10*time.Second; offset += 3400 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{lab: newLab(t), addedAt: map[string]time.Time{}}
			for range 3 {
				f.pods = append(f.pods, f.pod(f, outbox.RelayConfig{}))
				pass(1700 * time.Millisecond)
			}
			pass(30*time.Second + offset)
			test(f)
		})
	}
}

func (f *fleet) Publish(ctx context.Context, ms []*yekbar.Message) error {
	f.timesMu.Lock()
	for _, m := range ms {
		if at, ok := f.addedAt[string(m.Payload)]; ok {
			f.longest = max(f.longest, min(time.Since(at), time.Since(f.from)))
			delete(f.addedAt, string(m.Payload))
		}
	}
	f.timesMu.Unlock()
	pass(300 * time.Millisecond) // so lanes are often busy when they should be given back
	return f.recorder.Publish(ctx, ms)
}

// trade adds a message after each pause, for d.
func (f *fleet) trade(pause, d time.Duration) {
	for range d / pause {
		key := fmt.Sprint("k", len(f.keys)%150)
		f.keys = append(f.keys, key)
		payload, tx := fmt.Sprint(len(f.keys)), f.begin()
		f.timesMu.Lock()
		f.addedAt[payload] = time.Now()
		f.timesMu.Unlock()
		f.to(tx, key, payload)
		f.commit(tx)
		pass(pause)
	}
}

func (f *fleet) measureFromNow() {
	f.timesMu.Lock()
	defer f.timesMu.Unlock()
	f.from, f.longest = time.Now(), 0
}

func (f *fleet) wantWithin(limit time.Duration) {
	f.t.Helper()
	f.drain(time.Minute)
	checkOrder(f.t, &f.recorder, f.keys)
	f.timesMu.Lock()
	defer f.timesMu.Unlock()
	f.t.Logf("the longest wait: %v", f.longest)
	if f.longest > limit {
		f.t.Errorf("want at most %v", limit)
	}
}

const brisk = 97 * time.Millisecond

func TestOthersTakeOverWhenALeaseEnds(t *testing.T) {
	for name, how := range map[string]string{"killed": "fail", "replaced": "fail", "frozen": "block"} {
		t.Run(name, func(t *testing.T) {
			withFleets(t, func(f *fleet) {
				f.trade(brisk, time.Second)
				f.pods[2].let(databaseCalls+" publish", how)
				if name == "replaced" {
					f.pod(f, outbox.RelayConfig{})
				}
				f.trade(brisk, 40*time.Second)
				f.wantWithin(32 * time.Second)
			})
		})
	}
}

func TestRollingDeployHoldsUpNoLane(t *testing.T) {
	testrun.Large(t)
	for _, overlap := range []time.Duration{-5 * time.Second, 0, 2 * time.Second, 15 * time.Second} {
		t.Run(fmt.Sprint("overlap ", overlap), func(t *testing.T) {
			withFleets(t, func(f *fleet) {
				for _, old := range f.pods {
					time.AfterFunc(max(overlap, 0), old.stop)
					f.trade(brisk, max(-overlap, 0))
					f.pod(f, outbox.RelayConfig{})
					f.trade(brisk, max(overlap, 0)+time.Second)
				}
				f.trade(brisk, 15*time.Second)
				f.wantWithin(2 * time.Second)
			})
		})
	}
}

func TestRelaysGoOnSoonAfterAnOutage(t *testing.T) {
	testrun.Large(t)
	for server, calls := range map[string]string{"database": databaseCalls, "broker": "publish"} {
		for _, how := range []string{"fail", "hang"} {
			t.Run(server+" "+how, func(t *testing.T) {
				outage := 40 * time.Second
				withFleets(t, func(f *fleet) {
					f.trade(brisk, time.Second)
					for _, p := range f.pods {
						p.let(calls, how)
					}
					f.trade(3*brisk, outage)
					outage += 900 * time.Millisecond // the next one ends at another point of a pause
					f.measureFromNow()
					for _, p := range f.pods {
						p.mend()
					}
					f.trade(brisk, 20*time.Second)
					f.wantWithin(5 * time.Second) // a real client also needs time to connect
				})
			})
		}
	}
}

func TestMessagesOfOtherProcessesAreFoundSoon(t *testing.T) {
	withFleets(t, func(f *fleet) {
		f.trade(1013*time.Millisecond, 20*time.Second)
		f.wantWithin(520 * time.Millisecond) // the relays were idle
		f.measureFromNow()
		f.trade(1013*time.Millisecond, time.Minute)
		f.wantWithin(120 * time.Millisecond)
	})
}

func TestIdleRelaysAskLittle(t *testing.T) {
	for name, c := range map[string]struct {
		config outbox.RelayConfig
		reads  int64 // in a minute
	}{
		"default":       {outbox.RelayConfig{}, 240},
		"PollMax":       {outbox.RelayConfig{PollMax: time.Second}, 180},
		"large PollMin": {outbox.RelayConfig{PollMin: 5 * time.Second}, 36},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			p := l.pod(&recorder{}, c.config)
			l.pod(&recorder{}, c.config)
			pass(30 * time.Second)
			l.add(many("k", 20)...)
			pass(25 * time.Second)
			p.reads.Store(0)
			p.lease.Store(0)
			pass(time.Minute)
			if reads, leases := p.reads.Load(), p.lease.Load(); reads > c.reads || leases > 6 {
				t.Errorf("%s: %d reads and %d leases in a minute, want at most %d and 6", name, reads, leases, c.reads)
			}
		})
	}
}

// After a deploy, the lanes of a new relay are as busy as they were before.
func TestANewRelayIsNotIdle(t *testing.T) {
	for offset := time.Duration(0); offset < 500*time.Millisecond; offset += 130 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{lab: newLab(t), addedAt: map[string]time.Time{}}
			f.pod(f, outbox.RelayConfig{})
			pass(5*time.Second + offset)
			f.trade(time.Second, time.Second)
			f.wantWithin(120 * time.Millisecond)
		})
	}
}
