package worker_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

// TestAcknowledgementsAreBuffered checks when the buffer is sent: at once if it is
// full (at a quarter of Prefetch) or if nothing else is left to do, otherwise after
// a few milliseconds.
func TestAcknowledgementsAreBuffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, append(messages(6), &yekbar.Message{ID: "slow"})...)
		received, goOn := make(chan struct{}), make(chan struct{})
		_, stop := startWorker(t, b.Source(topic), &fakeConsumer{process: func(_ context.Context, m *yekbar.Message) error {
			<-received // otherwise the first message may find nothing else left to do
			if m.ID == "slow" {
				<-goOn
			}
			return nil
		}}, worker.Config{Concurrency: 1, Prefetch: 16})
		acked := func(when string, want int) {
			if c := b.Counts(topic); c.Acked != want {
				t.Errorf("%s, the broker's counts are %+v, want %d acknowledged", when, c, want)
			}
		}
		synctest.Wait()
		close(received)
		synctest.Wait()
		acked("with a full buffer", 4)
		runFor(10 * time.Millisecond)
		acked("after the delay", 6)
		close(goOn)
		synctest.Wait()
		acked("with nothing left to do", 7)
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestLostAcknowledgementsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(10)...)
		b.DropAcks(2)
		b.DropAckReplies(2)
		w, stop := startWorker(t, b.Source(topic), &fakeConsumer{}, worker.Config{})
		runFor(10 * time.Second)
		if c, s := b.Counts(topic), w.Stats(); c.Acked != 10 || c.Deliveries != 10 || s.Acked != 10 {
			t.Errorf("the broker's counts are %+v, stats %+v", c, s)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestUnsettledDeliveriesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(1)...)
		began := make(chan struct{})
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error { close(began); return nil }}
		b.DropAcks(1 << 30)
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{})
		<-began
		if err := stop(); !errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "1 deliveries could not be acknowledged or given back") {
			t.Errorf("Run returned %v, want an error about one delivery", err)
		}
	})
}
