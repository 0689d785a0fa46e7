package worker_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestRandomFaults kills and restarts processes, and makes the database and the
// broker unavailable. Leases and acknowledgements are lost. Messages are published
// twice, fail, panic or take long. At the end each message has taken effect once,
// or is dead if it always fails. With ByKey and Strict they took effect in order.
func TestRandomFaults(t *testing.T) {
	for _, order := range []worker.Order{worker.Unordered, worker.ByKey, worker.Strict} {
		for seed := range uint64(3) {
			if seed > 0 && testrun.Quick() {
				break
			}
			t.Run(fmt.Sprintf("%v, seed %d", order, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { randomFaults(t, order, seed) })
			})
		}
	}
}

// randomFaults does this with one order. seed decides about everything random.
func randomFaults(t *testing.T, order worker.Order, seed uint64) {
	random := rand.New(rand.NewPCG(seed, uint64(order)))
	l := newLab(t, func(c *broker.Capabilities) { c.KeyAffinity, c.MaxAttempts = order != worker.Unordered, 0 })
	c := worker.Config{
		Order: order, Concurrency: 1 + random.IntN(4), Batch: []int{1, 1, 5, 20}[random.IntN(4)],
		Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: 20 * time.Second}, MaxAttempts: 5,
		DeadKeys: worker.GoOn, // nobody deals with dead letters here; the simulation has a person for that
	}
	var (
		mu            sync.Mutex
		handlerRandom = rand.New(rand.NewPCG(seed, 9)) // for the handlers
		plans         = map[string]*messagePlan{}
		all           []*yekbar.Message
	)
	handle := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		mu.Lock()
		plan := plans[m.ID]
		fails := plan.failures > 0
		if fails {
			plan.failures--
		}
		writes, panics, pause := handlerRandom.IntN(2) == 0, handlerRandom.IntN(4) == 0, time.Duration(handlerRandom.IntN(2))*time.Minute
		mu.Unlock()
		select {
		case <-time.After(plan.slow):
		case <-ctx.Done():
			return ctx.Err()
		}
		if !fails && plan.never == nil {
			return errors.Join(apply(tx, m), appendToKeyLog(tx, m))
		}
		if writes {
			if err := errors.Join(apply(tx, m), appendToKeyLog(tx, m)); err != nil {
				return err
			}
		}
		switch {
		case plan.never != nil:
			return plan.never
		case panics:
			panic("not yet")
		case pause > 0:
			return yekbar.RetryAfter(errors.New("not yet"), pause)
		}
		return errors.New("not yet")
	}
	start := func() *process { return l.start(handle, yekbar.Config{Timeout: 30 * time.Second}, c) }
	processes := []*process{start()}
	if order == worker.Unordered {
		processes = append(processes, start(), start())
	}
	kills := 0
	longestOutage, pauseAfter := 60, time.Duration(0) // seconds of a broker outage, and the pause after it
	if order != worker.Unordered {
		longestOutage, pauseAfter = 15, 15*time.Second // no lease may end: the broker redelivers in another order
	}
	for i := range 250 {
		m := &yekbar.Message{ID: fmt.Sprint("m-", i), OrderingKey: fmt.Sprint("key-", random.IntN(8))}
		plan := &messagePlan{}
		switch random.IntN(20) {
		case 0:
			plan.never = yekbar.Permanent(errors.New("never"))
		case 1:
			plan.never = errors.New("poison")
		case 2, 3, 4:
			plan.failures = 1 + random.IntN(3)
		case 5:
			plan.slow = time.Duration(random.IntN(20)) * time.Second
		}
		mu.Lock()
		plans[m.ID] = plan
		mu.Unlock()
		all = append(all, m)
		publish(t, l.broker, m)
		if random.IntN(5) == 0 {
			publish(t, l.broker, all[random.IntN(len(all))])
		}
		if random.IntN(3) == 0 {
			sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
		}
		at := random.IntN(len(processes))
		p := processes[at]
		switch event := random.IntN(60); {
		case event == 0 && order == worker.Unordered && kills < 2: // with three kills, a message that ran each time could count as their cause
			kills++
			p.kill()
			processes[at] = start()
		case event == 1:
			if err := p.stop(); err != nil {
				t.Error(err)
			}
			processes[at] = start()
		case event == 2:
			p.db.down.Store(true)
			sleep(time.Duration(random.IntN(60)) * time.Second)
			p.db.down.Store(false)
		case event == 3:
			l.broker.SetOutage(true)
			sleep(time.Duration(random.IntN(longestOutage)) * time.Second)
			l.broker.SetOutage(false)
			sleep(pauseAfter)
		case event == 4 && order == worker.Unordered:
			l.broker.LoseLeases(topic)
		case event == 5:
			l.broker.DropAcks(1 + random.IntN(5))
		case event == 6:
			l.broker.DropAckReplies(1 + random.IntN(5))
		}
	}
	sleep(12 * time.Hour)
	for _, p := range processes {
		if err := p.stop(); err != nil {
			t.Error(err)
		}
	}
	dead := map[string]int{}
	for _, h := range heldMessages(t, l.store) {
		dead[h.MessageID]++
		if h.State != yekbar.StateDead || plans[h.MessageID].never == nil {
			t.Errorf("%s is %s with the errors %q, but can succeed", h.MessageID, h.State, h.Errors)
		}
	}
	want := map[string][]string{}
	for _, m := range all {
		n, never := l.effects(m.ID), plans[m.ID].never != nil
		switch {
		case !never && n != 1:
			t.Errorf("%s took effect %d times, want once", m.ID, n)
		case never && (n != 0 || dead[m.ID] != 1):
			t.Errorf("%s always fails, but took effect %d times; the database holds it %d times, want once", m.ID, n, dead[m.ID])
		case !never:
			want[m.OrderingKey] = append(want[m.OrderingKey], m.ID)
		}
	}
	if waiting := l.broker.Counts(topic).Waiting + l.broker.Counts(topic).Held; waiting > 0 {
		t.Errorf("%d messages are not acknowledged; the broker's counts are %+v", waiting, l.broker.Counts(topic))
	}
	for key, ids := range want {
		if got := strings.Fields(l.keyLog(key)); order != worker.Unordered && !slices.Equal(got, ids) {
			t.Errorf("the messages of %s took effect as %v\nwant %v", key, got, ids)
		}
	}
}

// A messagePlan says what happens when a message is handled.
type messagePlan struct {
	never    error // the message always fails with this error
	failures int   // how often the message fails before it succeeds
	slow     time.Duration
}
