package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/worker"
)

// TestMistakesOfNaiveWorkersAreCaught checks each requirement three times: with the
// Worker, with a naive worker without mistakes, and with a naive worker that makes
// one mistake. Only the last one must fail. So it is the mistake that the test
// catches, not some other difference.
func TestMistakesOfNaiveWorkersAreCaught(t *testing.T) {
	right := func(src broker.Source, p worker.Processor) (worker.Runner, error) {
		return worker.New(src, p, worker.Config{Concurrency: 4, Prefetch: 8, Logger: slog.New(slog.DiscardHandler)})
	}
	naive := func(m mistake) openFunc {
		return func(src broker.Source, p worker.Processor) (worker.Runner, error) {
			return &naiveWorker{src: src, p: p, mistake: m}, nil
		}
	}
	for _, r := range requirements {
		t.Run(r.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := r.test(starter(t, right)); err != nil {
					t.Errorf("the Worker: %v", err)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				if err := r.test(starter(t, naive(noMistake))); err != nil {
					t.Errorf("the naive worker without a mistake: %v", err)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				if r.test(starter(t, naive(r.mistake))) == nil {
					t.Error("the mistake of the naive worker was not noticed")
				}
			})
		})
	}
}

// An openFunc makes a worker.
type openFunc func(broker.Source, worker.Processor) (worker.Runner, error)

// A startFunc starts a worker that calls process for each message. stop ends it.
type startFunc func(src broker.Source, process func(context.Context, *yekbar.Message) error) (stop func())

// starter returns a startFunc for the workers that open makes. If one can't start, or its
// Run fails, so does the test.
//
// The database can't hold messages. So a worker may acknowledge only those that have succeeded.
func starter(t *testing.T, open openFunc) startFunc {
	return func(src broker.Source, process func(context.Context, *yekbar.Message) error) func() {
		store := &failingHold{Store: memtest.New(), err: errors.New("INSERT command denied")}
		r, err := open(src, &fakeConsumer{store: store, process: process})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- r.Run(ctx) }()
		return func() {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("Run: %v", err)
			}
		}
	}
}

// A requirement is something that every worker must do. test returns an error if
// the worker doesn't, and mistake is a way not to do it.
type requirement struct {
	name    string
	mistake mistake
	test    func(start startFunc) error
}

var requirements = []requirement{
	{"a message is acknowledged only after COMMIT", ackFirst, func(start startFunc) error {
		b := brokerWithOneMessage()
		release := make(chan struct{})
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { <-release; return nil })
		synctest.Wait()
		c := b.Counts(topic)
		close(release)
		stop()
		if c.Acked != 0 {
			return errors.New("the message was acknowledged while its handler ran")
		}
		return nil
	}},
	{"a message that failed is not acknowledged", ackFailed, func(start startFunc) error {
		b := brokerWithOneMessage()
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { return errors.New("failed") })
		runFor(time.Minute)
		stop()
		if c := b.Counts(topic); c.Acked != 0 {
			return errors.New("the message was acknowledged although its handler failed")
		}
		return nil
	}},
	{"a message that failed is not tried again at once", nackWithoutDelay, func(start startFunc) error {
		b := brokerWithOneMessage()
		tries := 0
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error {
			tries++
			return errors.New("failed")
		})
		runFor(time.Minute)
		stop()
		if c := b.Counts(topic); c.Deliveries > 15 || tries > 15 {
			return fmt.Errorf("the message was delivered %d times in a minute, and tried %d times; want at most 15", c.Deliveries, tries)
		}
		return nil
	}},
	{"a message that succeeds during the shutdown is acknowledged", ackWithRunContext, func(start startFunc) error {
		b := brokerWithOneMessage()
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { sleep(2 * time.Second); return nil })
		runFor(time.Second)
		stop()
		if c := b.Counts(topic); c.Acked != 1 {
			return errors.New("the message succeeded, but was not acknowledged")
		}
		return nil
	}},
	{"a message that fails during the shutdown is given back", nackWithRunContext, func(start startFunc) error {
		b := brokerWithOneMessage()
		src := &unclosedSource{b.Source(topic)}
		stop := start(src, func(context.Context, *yekbar.Message) error {
			sleep(2 * time.Second)
			return errors.New("failed")
		})
		runFor(time.Second)
		stop()
		if c := b.Counts(topic); c.Waiting != 1 {
			return errors.New("the message was not given back")
		}
		return nil
	}},
	{"the number of deliveries in the worker is limited", noLimit, func(start startFunc) error {
		b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
		ms := messages(5000)
		for _, m := range ms {
			m.Topic = topic
		}
		_ = b.Publisher().Publish(context.Background(), ms)
		release := make(chan struct{})
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { <-release; return nil })
		synctest.Wait()
		c := b.Counts(topic)
		close(release)
		stop()
		if c.MostHeld > 8 {
			return fmt.Errorf("the worker held %d deliveries, want at most 8", c.MostHeld)
		}
		return nil
	}},
	{"a slow handler keeps its lease", noExtension, func(start startFunc) error {
		b := brokerWithOneMessage()
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { sleep(5 * time.Minute); return nil })
		runFor(10 * time.Minute)
		stop()
		if c := b.Counts(topic); c.Deliveries != 1 {
			return fmt.Errorf("the message was delivered %d times, want once", c.Deliveries)
		}
		return nil
	}},
	{"a lost lease cancels the handler", ignoreLostLease, func(start startFunc) error {
		b := brokerWithOneMessage()
		cancelled := false
		stop := start(b.Source(topic), func(ctx context.Context, _ *yekbar.Message) error {
			select {
			case <-ctx.Done():
				cancelled = true
			case <-time.After(10 * time.Second):
			}
			return nil
		})
		runFor(time.Second)
		b.LoseLeases(topic)
		runFor(time.Minute)
		stop()
		if !cancelled {
			return errors.New("the handler ran on after its lease was lost")
		}
		return nil
	}},
	{"a database outage costs one delivery at most", nackInOutage, func(start startFunc) error {
		b := brokerWithOneMessage()
		stop := start(b.Source(topic), func(context.Context, *yekbar.Message) error { return yekbar.ErrUnavailable })
		runFor(10 * time.Minute)
		n := b.Counts(topic).Deliveries
		stop()
		if n > 2 {
			return fmt.Errorf("the message was delivered %d times, want twice at most", n)
		}
		return nil
	}},
}

// A mistake is a common one in consumers that are written by hand.
type mistake int

const (
	noMistake          mistake = iota
	ackFirst                   // it acknowledges before the handler runs
	ackFailed                  // it acknowledges messages that failed
	ackWithRunContext          // it acknowledges with the context of Run, which ends at the shutdown
	nackWithRunContext         // it gives messages back with the context of Run
	nackWithoutDelay           // it gives messages back without a delay
	nackInOutage               // it gives messages back while the database is unavailable
	noLimit                    // it runs as many handlers as there are messages
	noExtension                // it doesn't extend leases
	ignoreLostLease            // it doesn't cancel a handler whose lease was lost
)

// A naiveWorker is a simple loop around a Processor. It can make one mistake.
type naiveWorker struct {
	src     broker.Source
	p       worker.Processor
	mistake mistake
}

func (n *naiveWorker) Run(ctx context.Context) error {
	limit := 4
	if n.mistake == noLimit {
		limit = 1000
	}
	slots := make(chan struct{}, limit)
	var group sync.WaitGroup
	defer group.Wait()
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		ds, err := n.src.Receive(ctx, 1)
		if err != nil {
			return nil
		}
		group.Go(func() {
			defer func() { <-slots }()
			n.handle(ctx, ds[0])
		})
	}
}

func (n *naiveWorker) handle(ctx context.Context, d broker.Delivery) {
	settling := context.WithoutCancel(ctx)
	handling, cancel := context.WithCancel(settling)
	defer cancel()
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case <-done:
				return
			case <-d.Lost():
				if n.mistake != ignoreLostLease {
					cancel()
				}
				return
			case <-time.After(10 * time.Second):
				if n.mistake != noExtension {
					_ = d.Extend(settling)
				}
			}
		}
	}()
	if n.mistake == ackFirst {
		_ = d.Ack(settling)
	}
	m, err := d.Message()
	if err == nil {
		_, err = n.p.Process(handling, m)
	}
	for errors.Is(err, yekbar.ErrUnavailable) && n.mistake != nackInOutage && ctx.Err() == nil {
		sleep(time.Second)
		_, err = n.p.Process(handling, m)
	}
	ackContext, nackContext, delay := settling, settling, 30*time.Second
	if n.mistake == ackWithRunContext {
		ackContext = ctx
	}
	if n.mistake == nackWithRunContext {
		nackContext = ctx
	}
	if n.mistake == nackWithoutDelay {
		delay = time.Millisecond
	}
	if err == nil || n.mistake == ackFailed {
		_ = d.Ack(ackContext)
	} else {
		if ctx.Err() != nil {
			delay = 0
		}
		_ = d.Nack(nackContext, delay)
	}
}

// An unclosedSource gives no deliveries back when it is closed, so that only the
// worker does.
type unclosedSource struct{ broker.Source }

func (*unclosedSource) Unwrap() any { return nil }

func (*unclosedSource) Close(context.Context) error { return nil }

// brokerWithOneMessage returns a broker that has the message m-1.
func brokerWithOneMessage() *membroker.Broker {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	_ = b.Publisher().Publish(context.Background(), []*yekbar.Message{{ID: "m-1", Topic: topic}})
	return b
}
