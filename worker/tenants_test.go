package worker_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A tenantCase describes a consumer or an effect whose tenant is the subject of a message.
type tenantCase struct {
	effect      bool
	noTenant    bool
	connections int // default: 100
	config      worker.Config
}

// A tenantLab runs such a case. Messages of the tenant "bad" hang until it is repaired.
type tenantLab struct {
	store    *pooledStore
	w        *worker.Worker
	deliver  func(*yekbar.Message)
	sent     int
	broken   atomic.Bool // all messages hang
	repaired atomic.Bool
	hung     atomic.Int64

	mu      sync.Mutex
	handled map[string][]int // the numbers of each tenant's messages
	longest time.Duration    // wait of the other tenants
}

func (c tenantCase) start(t *testing.T) *tenantLab {
	l := &tenantLab{store: newPooledStore(cmp.Or(c.connections, 100), false), handled: map[string][]int{}}
	c.config.NoMinutes = true
	c.config.Logger = quietWorker.Logger
	var config yekbar.Config
	if !c.noTenant {
		config.Tenant = func(m *yekbar.Message) (string, error) { return m.Subject, nil }
	}

	if c.effect {
		call := func(ctx context.Context, c *effect.Call) ([]byte, error) { return nil, l.handle(ctx, nil, c.Message) }
		e := must.Get(effect.New("x", l.store, call, nil, effect.Config{Repeat: 23 * time.Hour, Consumer: config}))
		l.w = must.Get(e.Worker(c.config))
		l.deliver = func(m *yekbar.Message) { plan(t, l.store.Store, e, m) }
	} else {
		b := newBroker(t)
		l.w = must.Get(worker.New(b.Source(topic), must.Get(yekbar.NewConsumer("x", l.store, l.handle, config)), c.config))
		l.deliver = func(m *yekbar.Message) { publish(t, b, m) }
	}
	runUntilTheEnd(t, l.w)
	return l
}

func (l *tenantLab) handle(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	if (m.Subject == "bad" || l.broken.Load()) && !l.repaired.Load() {
		l.hung.Add(1)
		return untilCancelled(ctx, tx, m)
	}
	if m.Subject != "quick" {
		sleep(200 * time.Millisecond)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.handled[m.Subject] = append(l.handled[m.Subject], must.Get(strconv.Atoi(m.ID)))
	if m.Subject != "bad" {
		l.longest = max(l.longest, time.Since(m.Time))
	}
	return nil
}

// send sends n messages. Three that follow each other have the same ordering key.
func (l *tenantLab) send(tenant string, n int) {
	for range n {
		l.sendWithKey(tenant, fmt.Sprint(tenant, l.sent/3))
	}
}

func (l *tenantLab) sendWithKey(tenant, key string) {
	l.deliver(&yekbar.Message{ID: strconv.Itoa(l.sent), Subject: tenant, OrderingKey: key, Time: time.Now()})
	l.sent++
}

// sendGood sends n messages of a healthy tenant, with a pause after each.
func (l *tenantLab) sendGood(n int, pause time.Duration) {
	for range n {
		l.send("good", 1)
		runFor(pause)
	}
}

func (l *tenantLab) result(tenant string) (handled []int, longestWait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.handled[tenant]), l.longest
}

func (l *tenantLab) namesTheCure() bool {
	return strings.Contains(fmt.Sprint(l.w.Warnings()), "set yekbar.Config.Tenant")
}

func TestOneTenantDoesNotHoldUpTheOthers(t *testing.T) {
	var gs []guarantee
	for name, c := range map[string]tenantCase{
		"messages":         {},
		"calls":            {effect: true},
		"ordered messages": {config: worker.Config{Order: worker.ByKey, SingleProcess: true}},
		"batches":          {config: worker.Config{Batch: 10}},
		"many handlers":    {config: worker.Config{Concurrency: 64}},
		"many calls":       {effect: true, config: worker.Config{Concurrency: 64}},
		"one handler":      {config: worker.Config{Concurrency: 1}},
		"four connections": {connections: 4},
	} {
		aim := 15 * time.Second
		if c.effect {
			aim = 35 * time.Second
		}
		gs = append(gs, guarantee{name, func(t *testing.T, twin bool) error {
			c := c
			c.noTenant = twin
			l := c.start(t)
			l.send("quick", 3) // the worker has adapted to quick handlers when the trouble begins
			runFor(time.Millisecond)
			l.send("bad", 4)
			runFor(time.Millisecond)
			l.send("bad", 296)
			l.sendGood(40, 2*time.Second)
			runFor(aim)
			if good, waited := l.result("good"); len(good) != 40 || waited > aim {
				return fmt.Errorf("%d of 40 healthy messages are done, after up to %v", len(good), waited)
			}

			l.repaired.Store(true)
			runFor(4 * time.Minute)
			bad, _ := l.result("bad")
			slices.SortStableFunc(bad, func(a, b int) int { return a/3 - b/3 })
			if len(bad) != 300 || !slices.IsSorted(bad) {
				return fmt.Errorf("after the repair, %d messages of the slow tenant are done: %v", len(bad), bad)
			}
			return nil
		}})
	}
	prove(t, gs)
}

func TestASlowTenantGivesWayBehindAnotherMessageOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := tenantCase{config: worker.Config{Order: worker.ByKey, SingleProcess: true, Concurrency: 1, Batch: 4}}.start(t)
		l.send("quick", 30) // the batches have grown when the trouble begins
		runFor(time.Second)

		// Each ordering key has a healthy message, and one of the slow tenant behind it.
		for i := range 40 {
			key := fmt.Sprint("shared", i)
			l.sendWithKey("quick", key)
			l.sendWithKey("bad", key)
		}
		l.send("good", 1)
		runFor(5 * time.Minute)

		// With one handler, a tenant that becomes slow may cost the others two timeouts.
		if good, waited := l.result("good"); len(good) != 1 || waited > 25*time.Second {
			t.Errorf("%d of 1 messages behind the burst are done; healthy messages have waited for up to %v", len(good), waited)
		}

		l.repaired.Store(true)
		runFor(5 * time.Minute)
		if bad, _ := l.result("bad"); len(bad) != 40 {
			t.Errorf("after the repair, %d of 40 messages of the slow tenant are done", len(bad))
		}
	})
}

func TestGivingWayCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := tenantCase{config: worker.Config{MaxAttempts: 1, Order: worker.Unordered}}.start(t)
		l.send("bad", 300)
		l.sendGood(60, 2*time.Second)

		s := l.w.Stats()
		if s.SetAside > l.hung.Load() || s.Reasons[yekbar.ReasonSlowTenant] < 150 {
			t.Errorf("after %d timeouts, %d messages are dead; the reasons are %v", l.hung.Load(), s.SetAside, s.Reasons)
		}
	})
}

func TestABrokenReleaseStillPausesWithTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := tenantCase{config: worker.Config{MaxAttempts: 2}}.start(t)
		l.broken.Store(true)
		for i := range 100 {
			l.send(fmt.Sprint("tenant", i%5), 1)
		}
		runFor(20 * time.Minute)
		if l.w.Health() == nil {
			t.Error("the worker is healthy")
		}

		l.repaired.Store(true)
		runFor(2 * time.Minute)
		if applied := l.w.Stats().Applied; applied != 100 || l.w.Health() != nil {
			t.Errorf("%d of 100 messages are applied; Health returns %v", applied, l.w.Health())
		}
	})
}

func TestASlowTenantInQuietHoursIsNoBrokenRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := tenantCase{}.start(t)
		l.send("bad", 300)
		l.sendGood(2, 10*time.Second)
		runFor(10 * time.Minute)
		if s := l.w.Stats(); s.SetAside > 0 || l.w.Health() != nil {
			t.Errorf("%d messages are dead; Health returns %v", s.SetAside, l.w.Health())
		}

		l.broken.Store(true)
		l.sendGood(1, 30*time.Second)
		if l.w.Health() == nil {
			t.Error("another tenant fails too, and the worker is healthy")
		}
	})
}

func TestAWorkerThatIsHeldUpNamesTheCure(t *testing.T) {
	for name, c := range map[string]struct {
		tenantCase
		hanging int
		want    bool
	}{
		"messages":         {tenantCase{noTenant: true}, 300, true},
		"calls":            {tenantCase{noTenant: true, effect: true}, 300, true},
		"four connections": {tenantCase{noTenant: true, connections: 4}, 300, true},
		"batches":          {tenantCase{noTenant: true, config: worker.Config{Batch: 10}}, 300, true},
		"a few timeouts":   {tenantCase{noTenant: true}, 5, false},
		"with tenants":     {tenantCase{}, 300, false},
		"in strict order":  {tenantCase{noTenant: true, config: worker.Config{Order: worker.Strict, SingleProcess: true}}, 300, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := c.start(t)
			l.send("bad", c.hanging)
			runFor(15 * time.Minute)
			if l.namesTheCure() != c.want {
				t.Errorf("%s: the warnings are %v", name, l.w.Warnings())
			}

			l.repaired.Store(true)
			runFor(15 * time.Minute)
			if l.namesTheCure() {
				t.Errorf("%s: the warning outlasts its cause", name)
			}
		})
	}
}

func TestASteadyTrickleOfTimeoutsIsNoHoldUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := tenantCase{noTenant: true, config: worker.Config{MaxAttempts: 1}}.start(t)
		for range 50 {
			l.send("bad", 1)
			l.sendGood(1, 5*time.Second)
		}
		if l.namesTheCure() {
			t.Error("most handlers were idle, and the worker says that it is held up")
		}
	})
}

func TestACrashingMessageOfASlowTenantIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(60)...)

		var current atomic.Pointer[process]
		handle := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "m-40" {
				sleep(time.Millisecond) // until current is this process
				current.Load().kill()
			}
			return untilCancelled(ctx, tx, m)
		}
		config := yekbar.Config{Tenant: func(*yekbar.Message) (string, error) { return "bad", nil }}

		kills := -1
		for end := time.Now().Add(time.Hour); time.Now().Before(end); runFor(10 * time.Second) {
			if p := current.Load(); p == nil || p.killed.Load() {
				kills++
				current.Store(l.start(handle, config, worker.Config{MaxAttempts: 3, FailureLimit: -1}))
			}
		}

		var blamed []string
		for _, h := range heldMessages(t, l.store) {
			if h.Reason == yekbar.ReasonCrash {
				blamed = append(blamed, h.MessageID)
			}
		}
		if !slices.Equal(blamed, []string{"m-40"}) || kills > 5 {
			t.Errorf("after %d kills, %v are dead as crashes", kills, blamed)
		}
	})
}
