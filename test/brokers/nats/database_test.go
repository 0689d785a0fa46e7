package nats

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/worker"
)

// TestWorkerKeepsTheOrderOfKeys parks the first message of a key. Later messages of that
// key must be parked too, and take effect in order. Another key must continue.
func TestWorkerKeepsTheOrderOfKeys(t *testing.T) {
	t.Parallel()
	eachStore(t, 30*time.Second, func(p *workerFixture) {
		const n = 12
		for i := range n {
			for _, key := range []string{"A", "B"} {
				p.publish(&yekbar.Message{ID: fmt.Sprintf("%s-%d", key, i+1), OrderingKey: key})
			}
		}
		var mu sync.Mutex
		applied := map[string][]string{} // by key: the IDs in the order in which they took effect
		tries := 0
		_, stop := startWorker(p.t, p.sub.source(p.t), p.consumer(func(_ context.Context, m *yekbar.Message, exec func(string) error) error {
			mu.Lock()
			defer mu.Unlock()
			if m.ID == "A-2" {
				if tries++; tries < 3 {
					return yekbar.RetryAfter(errors.New("later"), 2*time.Second)
				}
			}
			if err := exec(insertEffect(m)); err != nil {
				return err
			}
			applied[m.OrderingKey] = append(applied[m.OrderingKey], m.ID)
			return nil
		}), worker.Config{SingleProcess: true, ParkAfter: time.Second})
		p.waitFor("11 parked messages", func() bool { return len(p.held()) == n-1 })
		p.waitFor("all effects", func() bool { return len(p.effects()) == 2*n })
		p.check(stop())
		for _, key := range []string{"A", "B"} {
			for i, id := range applied[key] {
				if id != fmt.Sprintf("%s-%d", key, i+1) {
					p.t.Fatalf("messages of %s took effect as %v", key, applied[key])
				}
			}
		}
		if held := p.held(); len(held) != 0 {
			p.t.Errorf("%d are held", len(held))
		}
		if n, waiting := unacknowledged(p.t, p.sub); n != 0 || waiting != 0 {
			p.t.Errorf("%d are unacknowledged and %d wait", n, waiting)
		}
	})
}

// TestWorkerOverAMissingTable runs a handler that was deployed before its migration. No
// message may be lost or become dead.
func TestWorkerOverAMissingTable(t *testing.T) {
	t.Parallel()
	eachStore(t, 30*time.Second, func(p *workerFixture) {
		const n = 30
		_, err := p.DB.ExecContext(p.t.Context(), "DROP TABLE effects")
		p.check(err)
		for i := range n {
			p.publish(&yekbar.Message{ID: fmt.Sprintf("m-%d", i+1)})
		}
		w, stop := startWorker(p.t, p.sub.source(p.t), p.consumer(func(_ context.Context, m *yekbar.Message, exec func(string) error) error {
			return exec(insertEffect(m))
		}), worker.Config{Concurrency: 2, Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: time.Second}})
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for deadline := time.Now().Add(waitTimeout); w.Stats().Pauses == 0 || w.Health() == nil; <-tick.C {
			if time.Now().After(deadline) {
				p.t.Fatalf("its table is missing, and the worker does not pause, or reports that it is healthy: %+v, %v", w.Stats(), w.Health())
			}
		}
		_, err = p.DB.ExecContext(p.t.Context(), "CREATE TABLE effects (id VARCHAR(40) NOT NULL)")
		p.check(err)
		p.waitFor("all effects", func() bool { return len(p.effects()) == n })
		p.check(stop())
		if s := w.Stats(); s.SetAside != 0 || s.Failed != 0 || w.Health() != nil {
			p.t.Errorf("stats are %+v, health %v", s, w.Health())
		}
		if held := p.held(); len(held) != 0 {
			p.t.Errorf("%d are held", len(held))
		}
	})
}

// TestBatchWithABadMessage processes many waiting messages in batches. One of them fails
// for good; all others must take effect once.
func TestBatchWithABadMessage(t *testing.T) {
	t.Parallel()
	eachStore(t, 30*time.Second, func(p *workerFixture) {
		const n = 300
		ms := make([]*yekbar.Message, n)
		for i := range ms {
			ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Topic: p.sub.subject}
		}
		publisher, err := natsbroker.NewPublisher(p.sub.js, natsbroker.PublisherConfig{})
		p.check(err)
		p.check(publisher.Publish(p.t.Context(), ms))
		w, stop := startWorker(p.t, p.sub.source(p.t), p.consumer(func(_ context.Context, m *yekbar.Message, exec func(string) error) error {
			if m.ID == "m-7" {
				return yekbar.Permanent(errors.New("no such article"))
			}
			return exec(insertEffect(m))
		}), worker.Config{Concurrency: 2, Batch: 100})
		p.waitFor("all effects but one", func() bool { return len(p.effects()) == n-1 && len(p.held()) == 1 })
		p.check(stop())
		for id, times := range p.effects() {
			if times != 1 {
				p.t.Errorf("%s took effect %d times", id, times)
			}
		}
		if s := w.Stats(); s.Failed != 0 || s.SetAside != 1 {
			p.t.Errorf("stats are %+v", s)
		}
	})
}

// TestPause pauses and resumes the consumer in the database, as an operator does.
func TestPause(t *testing.T) {
	t.Parallel()
	eachStore(t, 30*time.Second, func(p *workerFixture) {
		ada := yekbar.Actor{Name: "ada", Reason: "migration"}
		p.check(p.Store.SetPaused(p.t.Context(), "inventory", true, ada))
		p.publish(&yekbar.Message{ID: "m-1"})
		w, stop := startWorker(p.t, p.sub.source(p.t), p.consumer(func(_ context.Context, m *yekbar.Message, exec func(string) error) error {
			return exec(insertEffect(m))
		}), worker.Config{})
		p.waitFor("the pause", func() bool { return w.Stats().Pauses > 0 })
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for range 20 {
			<-tick.C
		}
		if s := w.Stats(); s.Received != 0 || s.Pauses != 1 {
			p.t.Errorf("while paused, stats are %+v", s)
		}
		p.check(p.Store.SetPaused(p.t.Context(), "inventory", false, ada))
		p.waitFor("the effect", func() bool { return p.effects()["m-1"] == 1 })
		p.check(stop())
	})
}
