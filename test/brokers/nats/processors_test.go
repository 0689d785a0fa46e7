package nats

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// idleConsumer returns a consumer in memory whose handler does nothing.
func idleConsumer() worker.Processor {
	handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
	return must.Get(yekbar.NewConsumer("inventory", memstore.New(), handle, yekbar.Config{Timeout: 10 * time.Second}))
}

// A countingProcessor counts its calls and the applied messages.
type countingProcessor struct {
	worker.Processor
	delay time.Duration

	mu        sync.Mutex
	applied   map[string]bool
	processed int
	changed   chan struct{} // gets a value after each message
}

func newCountingProcessor() *countingProcessor {
	return &countingProcessor{Processor: idleConsumer(), applied: map[string]bool{}, changed: make(chan struct{}, 1)}
}

func (c *countingProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	if c.delay > 0 {
		select {
		case <-time.After(c.delay):
		case <-ctx.Done():
			return yekbar.Result{}, ctx.Err()
		}
	}
	r, err := c.Processor.Process(ctx, m)
	if err != nil {
		return r, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.processed++
	c.applied[m.ID] = true
	select {
	case c.changed <- struct{}{}:
	default:
	}
	return r, nil
}

func (c *countingProcessor) counts() (applied, processed int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.applied), c.processed
}

// waitApplied waits until n messages are applied.
func (c *countingProcessor) waitApplied(t testing.TB, n int, longest time.Duration) {
	t.Helper()
	timeout := time.After(longest)
	for {
		if have, _ := c.counts(); have >= n {
			return
		}
		select {
		case <-c.changed:
		case <-timeout:
			have, _ := c.counts()
			t.Fatalf("after %v, %d messages are applied, want %d", longest, have, n)
		}
	}
}

// A blockingProcessor starts messages, and finishes them after release is closed.
type blockingProcessor struct {
	*countingProcessor
	release chan struct{}
	once    sync.Once
	started chan struct{}
}

func (b *blockingProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	b.startedChan() <- struct{}{}
	<-b.release
	return b.countingProcessor.Process(ctx, m)
}

func (b *blockingProcessor) waitStarted(t testing.TB) {
	t.Helper()
	select {
	case <-b.startedChan():
	case <-time.After(20 * time.Second):
		t.Fatal("no message began")
	}
}

func (b *blockingProcessor) startedChan() chan struct{} {
	b.once.Do(func() { b.started = make(chan struct{}, 1<<20) })
	return b.started
}

// An inFlightProcessor says five times that a copy of the message is in flight.
type inFlightProcessor struct {
	*countingProcessor
	calls atomic.Int64
}

func (b *inFlightProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	if b.calls.Add(1) <= 5 {
		return yekbar.Result{}, yekbar.ErrInFlight
	}
	return b.countingProcessor.Process(ctx, m)
}

// A countdownProcessor closes done when it has processed a number of messages.
type countdownProcessor struct {
	worker.Processor
	left atomic.Int64
	done chan struct{}
}

func (p *countdownProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	if p.left.Add(-1) == 0 {
		close(p.done)
	}
	return p.Processor.Process(ctx, m)
}
