package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestEveryMessageIsProcessedAndAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(1000)...)
		p := &fakeConsumer{}
		w, stop := startWorker(t, b.Source(topic), p, worker.Config{})
		runFor(time.Second)
		if c := b.Counts(topic); c.Acked != 1000 || c.Deliveries != 1000 {
			t.Errorf("the broker's counts are %+v", c)
		}
		if s := w.Stats(); s.Applied != 1000 || s.Acked != 1000 || s.Held != 0 {
			t.Errorf("the worker's stats are %+v", s)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestEachMessageTakesEffectOnce runs two workers with a real consumer over one
// topic. The broker has every fault that membroker can have.
func TestEachMessageTakesEffectOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, articles = 300, 7
		b := newBroker(t)
		for i := range n {
			m := &yekbar.Message{ID: fmt.Sprintf("m-%d", i), Subject: fmt.Sprintf("ART-%d", i%articles)}
			publish(t, b, m)
			if i%5 == 0 {
				publish(t, b, m) // the producer sends the message twice
			}
		}
		b.Repeat(1)
		b.DropAcks(20)
		b.DropAckReplies(20)
		store := memtest.New()
		var failures atomic.Int64
		handler := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if err := takeUnit(ctx, tx, m); err != nil {
				return err
			}
			sleep(10 * time.Millisecond)
			if failures.Add(1)%4 == 0 {
				return errors.New("failed after the change")
			}
			return nil
		}
		consumer, err := yekbar.NewConsumer("inventory", store, handler, yekbar.Config{})
		if err != nil {
			t.Fatal(err)
		}
		var stops []func() error
		for range 2 {
			_, stop := startWorker(t, b.Source(topic), consumer, worker.Config{Concurrency: 1, Prefetch: 8})
			stops = append(stops, stop)
		}
		for range 20 {
			runFor(500 * time.Millisecond)
			b.LoseLeases(topic)
			b.SetOutage(true)
			runFor(200 * time.Millisecond)
			b.SetOutage(false)
		}
		runFor(time.Hour)
		for _, stop := range stops {
			if err := stop(); err != nil {
				t.Error(err)
			}
		}
		if c := b.Counts(topic); c.Waiting+c.Held != 0 || c.Deliveries < 2*n {
			t.Errorf("the broker's counts are %+v", c)
		}
		total := 0
		for i := range articles {
			v, _ := store.Get(fmt.Sprintf("ART-%d", i))
			units, err := strconv.Atoi(string(v))
			if err != nil {
				t.Fatal(err)
			}
			total += units
		}
		if total != n {
			t.Errorf("%d units were taken, want one for each of %d messages", total, n)
		}
	})
}

// takeUnit takes one unit of the article that the message's subject names.
func takeUnit(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	units := 0
	if v, ok := tx.Get(m.Subject); ok {
		var err error
		if units, err = strconv.Atoi(string(v)); err != nil {
			return err
		}
	}
	return tx.Put(m.Subject, []byte(strconv.Itoa(units+1)))
}

func TestShutdownFinishesRunningHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(10)...)
		p := &fakeConsumer{process: func(ctx context.Context, m *yekbar.Message) error {
			d := 2 * time.Second // for m-1
			if m.ID == "m-2" {
				d = time.Hour
			}
			select {
			case <-time.After(d):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		w, stop := startWorker(t, b.Source(topic), p, worker.Config{Concurrency: 2, Prefetch: 10, Grace: 5 * time.Second})
		runFor(time.Second)
		start := time.Now()
		if err := stop(); err != nil {
			t.Error(err)
		}
		if d := time.Since(start); d != 5*time.Second {
			t.Errorf("Run ended after %v, want the grace time of 5 s", d)
		}
		if c := b.Counts(topic); c.Acked != 1 || c.Waiting != 9 {
			t.Errorf("the broker's counts are %+v", c)
		}
		if s := w.Stats(); s.GivenBack != 9 || s.Failed != 0 || s.Held != 0 {
			t.Errorf("the worker's stats are %+v", s)
		}
	})
}

func TestShutdownCostsNoAttempt(t *testing.T) {
	prove(t, []guarantee{
		{"a COMMIT may outlast the grace time; other messages are given back without an attempt", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(10)...)
			began := make(chan struct{}, 10)
			p := l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				began <- struct{}{}
				if m.ID != "m-1" || twin {
					<-ctx.Done()
					return ctx.Err()
				}
				return apply(tx, m)
			}, yekbar.Config{Timeout: time.Hour}, worker.Config{Concurrency: 2, Prefetch: 10, Grace: time.Second, MaxAttempts: 1})
			p.db.commitTime.Store(int64(15 * time.Second)) // longer than the grace time
			<-began
			<-began
			synctest.Wait()
			if err := p.stop(); err != nil {
				return err
			}
			if c := l.broker.Counts(topic); c.Acked != 1 || c.Waiting != 9 {
				return fmt.Errorf("the broker's counts are %+v", c)
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			if s := p.w.Stats(); s.Failed != 0 || s.SetAside != 0 {
				return fmt.Errorf("the worker's stats are %+v", s)
			}
			// The database has counted nothing about a message that was given back.
			a, err := l.store.AddFailure(t.Context(), "inventory", "m-2", "the first")
			if err != nil || a.Failed != 1 || a.Crashed != 0 {
				return fmt.Errorf("AddFailure returned %+v, %w; want the first attempt of m-2", a, err)
			}
			return l.appliedOnce("m-1")
		}},
		{"a message that waits in the worker for its next attempt is given back", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error {
				if twin {
					return nil
				}
				return yekbar.RetryAfter(errors.New("soon"), 4*time.Second)
			}, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			if err := p.stop(); err != nil {
				return err
			}
			if c := l.broker.Counts(topic); c.Waiting != 1 || c.Deliveries != 1 {
				return fmt.Errorf("the broker's counts are %+v", c)
			}
			return nil
		}},
	})
}
