package nats

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A processorBase has the methods that are the same for all processors without a store.
type processorBase struct{}

func (processorBase) Name() string             { return "inventory" }
func (processorBase) Unwrap() any              { return nil }
func (processorBase) Scoped() bool             { return true }
func (processorBase) Timeout() time.Duration   { return 10 * time.Second }
func (processorBase) Retention() time.Duration { return yekbar.KeepForever }

func (processorBase) Config() yekbar.Config                      { return yekbar.Config{} }
func (processorBase) Describe(m *yekbar.Message) *yekbar.Message { return m }
func (processorBase) Tenant(*yekbar.Message) string              { return "" }

func (processorBase) WithoutCredentials(m *yekbar.Message) *yekbar.Message { return m }

func (processorBase) Identify(m *yekbar.Message) (yekbar.Claim, error) {
	id, err := m.Identity()
	return yekbar.Claim{MessageID: id}, err
}

func (processorBase) Conflict(*yekbar.Message, yekbar.Claim, yekbar.Claimed) error {
	panic("no claim is read without a store")
}

func (processorBase) ProcessBatch(context.Context, []*yekbar.Message) []yekbar.BatchResult {
	panic("the worker processes one message at a time here")
}

func (processorBase) ProcessInOrder(context.Context, []*yekbar.Message) []yekbar.BatchResult {
	panic("the worker processes one message at a time here")
}

func (processorBase) ProcessHeld(context.Context, *yekbar.HeldMessage) (yekbar.Result, error) {
	panic("nothing is held without a store")
}

// A countingProcessor remembers IDs, as claims would.
type countingProcessor struct {
	processorBase
	delay time.Duration

	mu        sync.Mutex
	applied   map[string]bool
	processed int
	changed   chan struct{} // gets a value after each message
}

func newCountingProcessor() *countingProcessor {
	return &countingProcessor{applied: map[string]bool{}, changed: make(chan struct{}, 1)}
}

func (c *countingProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	if c.delay > 0 {
		select {
		case <-time.After(c.delay):
		case <-ctx.Done():
			return yekbar.Result{}, ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processed++
	r := yekbar.Result{Outcome: yekbar.Applied}
	if c.applied[m.ID] {
		r.Outcome = yekbar.Duplicate
	}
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

// An instantProcessor counts messages down, and does nothing else with them.
type instantProcessor struct {
	processorBase
	left atomic.Int64
	done chan struct{}
}

func (p *instantProcessor) Process(context.Context, *yekbar.Message) (yekbar.Result, error) {
	if p.left.Add(-1) == 0 {
		close(p.done)
	}
	return yekbar.Result{Outcome: yekbar.Applied}, nil
}
