package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The tests of this file are rows of the tables "Time to recover" in test/cmd/soak/BENCHMARKS.md. They use
// the default timers, in virtual time. With -v they log how long each took.

// onBroker runs a test in virtual time, with a broker that caps may change.
func onBroker(t *testing.T, name string, caps func(*broker.Capabilities), test func(*lab)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newLab(t, caps)) })
	})
}

// send publishes n messages without keys, named prefix-1, prefix-2, …
func (l *lab) send(prefix string, n int) []*yekbar.Message {
	ms := keyMessages(prefix, n)
	for _, m := range ms {
		m.OrderingKey = ""
	}
	publish(l.t, l.broker, ms...)
	return ms
}

// run starts a process with the default configuration.
func (l *lab) run(h handler) *process { return l.start(h, yekbar.Config{}, worker.Config{}) }

// within waits until each message has taken effect once. That must not take longer than
// limit, and no message may be dead.
func (l *lab) within(limit time.Duration, ms []*yekbar.Message) {
	l.t.Helper()
	began := time.Now()
	for i, m := range ms {
		for l.effects(m.ID) == 0 {
			runFor(250 * time.Millisecond)
			if time.Since(began) > limit {
				l.t.Fatalf("after %v, message %d of %d is not applied; the broker counts %+v", limit, i+1, len(ms), l.broker.Counts(topic))
			}
		}
	}
	l.t.Logf("%v of %v", time.Since(began), limit)
	if err := l.appliedOnce(ids(ms)...); err != nil || l.countDead() > 0 {
		l.t.Errorf("%d messages are dead: %v", l.countDead(), err)
	}
}

// slowFor returns a handler that needs d for the messages with a prefix, and 1 ms for others.
func slowFor(prefix string, d time.Duration) handler {
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		takes := time.Millisecond
		if strings.HasPrefix(m.ID, prefix) {
			takes = d
		}
		wait.For(ctx, takes)
		return errors.Join(ctx.Err(), apply(tx, m))
	}
}

// failsFor is slowFor, but the messages with the prefix then fail.
func failsFor(prefix string, d time.Duration, err error) handler {
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if other := slowFor(prefix, d)(ctx, tx, m); !strings.HasPrefix(m.ID, prefix) {
			return other
		}
		return err
	}
}

var errTenant = errors.New("the account is locked")

// brokerKinds differ in what they tell about a redelivery, and in its price.
var brokerKinds = map[string]func(*broker.Capabilities){
	"counted":   nil,
	"uncounted": func(c *broker.Capabilities) { c.Counts = false },
	"limited":   func(c *broker.Capabilities) { c.MaxAttempts = 5 },
}

func TestMessagesThatAskForARetryHoldUpNoOther(t *testing.T) {
	onBroker(t, "in ten minutes", nil, func(l *lab) {
		l.send("late", 1100)
		p := l.run(failsFor("late", time.Millisecond, yekbar.RetryAfter(errTenant, 10*time.Minute)))
		l.within(2*time.Second, l.send("good", 10))

		// By now all of them have had their second attempt.
		runFor(11 * time.Minute)
		if stats := p.w.Stats(); stats.Pauses > 0 || stats.Failed != 2200 {
			l.t.Errorf("the consumer has paused itself %d times, after %d failures", stats.Pauses, stats.Failed)
		}
	})

	onBroker(t, "in ten seconds", nil, func(l *lab) {
		l.send("late", 1100)
		l.run(failsFor("late", time.Millisecond, yekbar.RetryAfter(errTenant, 10*time.Second)))
		l.within(2*time.Second, l.send("good", 10))
	})
}

func TestNoMessageDiesIfAllAskForARetry(t *testing.T) {
	onBroker(t, "for longer than their attempts last", nil, func(l *lab) {
		ms := l.send("m", 40)
		p := l.start(failsFor("", time.Millisecond, yekbar.RetryAfter(errTenant, time.Minute)), yekbar.Config{}, worker.Config{MaxAttempts: 3})
		runFor(10 * time.Minute)
		if p.w.Health() == nil {
			l.t.Error("the worker is healthy")
		}

		_ = p.stop()
		l.run(applyAll)
		l.within(2*time.Minute, ms)
	})
}

func TestRecoveryFromAFailingTenant(t *testing.T) {
	testrun.Large(t)
	for name, err := range map[string]error{"errors": errTenant, "a missing table": missingTable("tenant.stock")} {
		onBroker(t, name, nil, func(l *lab) {
			l.send("bad", 1000)
			l.run(failsFor("bad", time.Millisecond, err))
			l.within(time.Minute, l.send("good", 100))
			runFor(2 * time.Minute)
			l.within(10*time.Second, l.send("later", 100))
		})
	}
	onBroker(t, "50 ordering keys", withKeyAffinity, func(l *lab) {
		var keys [][]*yekbar.Message
		for i := range 50 {
			keys = append(keys, keyMessages(fmt.Sprint("bad", i), 20))
		}
		publish(l.t, l.broker, interleave(keys...)...)
		l.run(failsFor("bad", time.Millisecond, errTenant))
		l.within(time.Minute, l.send("good", 100))
	})
	onBroker(t, "300 that hang for 10 s", nil, func(l *lab) {
		l.send("bad", 300)
		l.run(failsFor("bad", time.Hour, errTenant))
		l.within(100*time.Minute, l.send("good", 100))
	})
}

func TestRecoveryFromABrokenRelease(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		calls int64
	}{"errors": {errTenant, 3*200 + 300}, "RetryAfter": {yekbar.RetryAfter(errTenant, time.Second), 200 + 300}} {
		onBroker(t, name, nil, func(l *lab) {
			var log strings.Builder
			h, ms := &faultyHandler{fails: func(*yekbar.Message) error { return c.err }}, l.send("m", 200)
			p := l.start(h.handle, yekbar.Config{}, worker.Config{Logger: logTo(&log)})
			runFor(12 * time.Minute)
			if calls, lines := p.w.Stats().Failed, strings.Count(log.String(), "\n"); calls > c.calls || lines > 180 {
				l.t.Errorf("%d calls, want %d at most; %d lines in the log", calls, c.calls, lines)
			}
			h.repaired.Store(true)
			l.within(31*time.Second, ms)
		})
	}
}

func TestRecoveryFromOneBrokenProcess(t *testing.T) {
	// begin returns a process that holds a grown prefetch, and its messages.
	begin := func(l *lab, h handler) (*process, []*yekbar.Message) {
		p, ms := l.run(h), l.send("m", 2000)
		runFor(50 * time.Millisecond)
		if c := l.broker.Counts(topic); c.Held < 150 {
			l.t.Fatalf("the broker counts %+v", c)
		}
		l.run(slowFor("", time.Millisecond))
		return p, ms
	}
	for name, takes := range map[string]time.Duration{"its handler fails": time.Millisecond, "its handler hangs": time.Hour} {
		onBroker(t, name, nil, func(l *lab) {
			var broken atomic.Bool
			_, ms := begin(l, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if broken.Load() {
					return failsFor("", takes, errTenant)(ctx, tx, m)
				}
				return slowFor("", time.Millisecond)(ctx, tx, m)
			})
			broken.Store(true)
			l.within(2*time.Minute, ms)
		})
	}
	onBroker(t, "it loses the database", nil, func(l *lab) {
		p, ms := begin(l, slowFor("", time.Millisecond))
		p.db.down.Store(true)
		l.within(40*time.Second, ms)
		runFor(time.Minute)
		l.within(time.Second, l.send("later", 100))
		if p.w.Health() == nil {
			l.t.Error("the process is healthy without its database")
		}
		p.db.down.Store(false)
		runFor(6 * time.Second)
		if p.w.Health() != nil {
			l.t.Error(p.w.Health())
		}
	})
}

func TestRecoveryFromAKill(t *testing.T) {
	for name, caps := range brokerKinds {
		onBroker(t, name, caps, func(l *lab) {
			p, held := l.run(untilCancelled), l.send("held", 32)
			runFor(4 * time.Second)
			p.kill()
			l.run(slowFor("", time.Second))
			runFor(26 * time.Second) // the leases end
			l.within(5*time.Second, slices.Concat(l.send("new", 10), held))
			sleep(2 * time.Minute) // until the killed process has ended
		})
	}
}

func TestRecoveryFromADeploy(t *testing.T) {
	testrun.Large(t)
	for name, caps := range brokerKinds {
		onBroker(t, "a backlog of 60 s, "+name, caps, func(l *lab) {
			h, ms, began := slowFor("", time.Second), l.send("m", 3*16*60), time.Now()
			for _, old := range []*process{l.run(h), l.run(h), l.run(h)} {
				runFor(4500 * time.Millisecond)
				l.run(h)
				_ = old.stop()
			}
			limit := 61 * time.Second
			if name == "limited" { // handlers wait while redeliveries are stored
				limit = 65 * time.Second
			}
			l.within(limit-time.Since(began), ms)
		})
		onBroker(t, "quick messages, then 300 of 5 s, "+name, caps, func(l *lab) {
			h, began := slowFor("slow", 5*time.Second), time.Now()
			ms := slices.Concat(l.send("quick", 1000), l.send("slow", 300))
			for range 3 { // so that some are delivered four times
				p := l.run(h)
				runFor(time.Second)
				_ = p.stop()
			}
			l.run(h)
			l.within(110*time.Second-time.Since(began), ms)
		})
	}
}

func TestRecoveryFromAnOutage(t *testing.T) {
	for name, caps := range brokerKinds {
		onBroker(t, "database, "+name, caps, func(l *lab) {
			p := l.run(applyAll)
			runFor(5 * time.Second)
			p.db.down.Store(true)
			ms := l.send("m", 100)
			runFor(40 * time.Second)
			p.db.down.Store(false)
			l.within(6*time.Second, ms)
		})
	}
	onBroker(t, "broker", nil, func(l *lab) {
		l.run(applyAll)
		runFor(time.Second)
		for i := range 5 {
			l.broker.SetOutage(true)
			runFor(40 * time.Second)
			l.broker.SetOutage(false)
			l.within(4*time.Second, l.send(fmt.Sprint("m", i), 100))
		}
	})
}

func TestRecoveryFromAHotKey(t *testing.T) {
	testrun.Large(t)
	// begin publishes n messages of one key. Parking one takes 5 ms.
	begin := func(l *lab, n int, takes time.Duration) (*process, *callLog) {
		publish(l.t, l.broker, keyMessages("hot", n)...)
		calls := new(callLog)
		l.changeDatabase = func(d *database) { d.holdAnswerTime.Store(int64(5 * time.Millisecond)) }
		return l.run(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			calls.add(m)
			return slowFor("hot", takes)(ctx, tx, m)
		}), calls
	}
	onBroker(t, "800 messages of 50 ms", withKeyAffinity, func(l *lab) {
		_, calls := begin(l, 800, 50*time.Millisecond)
		l.within(10*time.Second, l.send("other", 50))
		l.within(45*time.Second, keyMessages("hot", 800))
		if err := checkOrder(calls, "hot", 800); err != nil {
			l.t.Error(err)
		}
	})
	onBroker(t, "the database gets 5,000 of them at most", withKeyAffinity, func(l *lab) {
		begin(l, 8000, time.Second)
		runFor(time.Minute)
		if n := len(heldMessages(l.t, l.store)); n < 4900 || n > 5001 {
			l.t.Errorf("%d messages are parked", n)
		}
	})
	onBroker(t, "a quick handler parks none", withKeyAffinity, func(l *lab) {
		p, _ := begin(l, 800, 10*time.Millisecond)
		l.within(10*time.Second, keyMessages("hot", 800))
		if p.w.Stats().Parked > 0 {
			l.t.Errorf("the stats are %+v", p.w.Stats())
		}
	})
}

func TestRecoveryWithWorkersThatJoin(t *testing.T) {
	for name, c := range map[string]struct {
		rest  time.Duration
		batch int
	}{"at once": {}, "after a rest": {rest: time.Minute}, "after a rest, with adaptive batches": {time.Minute, worker.Adaptive}} {
		onBroker(t, name, nil, func(l *lab) {
			h := slowFor("slow", 5*time.Second)
			first := l.start(h, yekbar.Config{}, worker.Config{Batch: c.batch})
			l.send("quick", 1000)
			runFor(c.rest)
			ms := l.send("slow", 96)
			runFor(time.Second)
			joined := []*process{l.run(h), l.run(h)}
			l.within(15*time.Second, ms)
			for _, p := range joined {
				if n := p.w.Stats().Applied; n < 24 {
					l.t.Errorf("a worker that joined has applied %d of 96 messages", n)
				}
			}
			if n := first.w.Stats().GivenBack; c.rest > 0 && n > 0 {
				l.t.Errorf("an idle worker has fetched %d messages too many", n)
			}
		})
	}
}
