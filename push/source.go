package push

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/patience"
)

// How the adapter works
//
// A source has no connection. The user's code receives from the broker, and calls Handle, HandleAll
// or Deliver. The source makes that call wait until the worker has settled its messages.
//
// # From the caller to the worker and back
//
//  1. Enqueue (call.go). Each item of the call becomes a delivery, and the call joins the queue.
//  2. Receive (this file). The worker takes deliveries from the front of the queue. Each gets a
//     copy of its message, and its lease begins if Config.Lease is set.
//  3. Settle (delivery.go). After COMMIT the worker calls Ack, which gives the delivery the result
//     nil. Nack gives it ErrAgain. Nack also fails the call's deliveries that are still in the
//     queue, so that they can't overtake the message.
//  4. Answer (call.go). When each delivery has a result, the caller gets them all.
//
// So Ack doesn't reach the broker. A message is acknowledged only when the caller has told its
// broker, after step 4. Likewise, only the caller can have a message delivered again.
//
// # Overload
//
// The first call in a long queue is about to be given up, and the worker's time for it would be
// wasted. So once that has happened, Receive passes over such calls; see package patience. It doesn't
// if the broker has an order. mostWaiting limits the queue.
//
// # A lost connection
//
// The source learns of an outage only if Config.Loop returns or Config.Probe fails (client.go).
// Receive then reports it. When Loop returns, its context ends, and so do the calls that use it.
//
// A delivery is lost if its call's context ends, if Config.Lease is over, or if it is still queued
// after Config.QueueWait. Its result is then ErrAgain, and a late Ack returns broker.ErrLost. The
// transaction may have committed all the same, and then the claim makes the next delivery a duplicate.
//
// # A stop
//
// Close fails all deliveries without a result, and waits until their calls have answered. Only then
// does it cancel Config.Loop, so that the client can still send acknowledgements. If the context of
// Close ends first, it cancels Loop at once.
//
// # Goroutines and locks
//
// A call waits and answers in its caller's goroutine. Receive starts Config.Loop and Config.Probe
// in goroutines, and Close waits for them. Source.mu is the only lock: it guards the source, its
// calls and their deliveries. The timers take it too. It is not held while Config.Loop,
// Config.Probe or an answer runs.
//
// # Publishing
//
// A Publisher (publisher.go) shares nothing with a source. A message counts as sent when the user's
// function Send returns nil.
//
// # Words
//
//   - Client: the user's code that talks to the broker.
//   - Call: one call of Deliver, with one or more items. Handle and HandleAll call Deliver.
//   - Open: without a result. A call is open while one of its deliveries is.
//   - Answer: the function to which Deliver passes the results.

// A Source is a broker.Source whose deliveries are calls of [Source.Handle]. Give it to one
// worker. It is safe for concurrent use.
type Source struct {
	config   Config
	log      *slog.Logger
	warnings warnings

	reportRefusal atomic.Pointer[func(why error)]

	calls      sync.WaitGroup  // the calls of Deliver that have not answered
	client     sync.WaitGroup  // the goroutines of Loop and Probe
	clientLife context.Context // ends after Close and the last answer
	endClient  context.CancelFunc

	mu          sync.Mutex
	changed     chan struct{}     // closed and replaced when Receive must look again
	queue       []*call           // calls of which Receive has returned nothing, the oldest first
	current     *call             // the call of which Receive has returned only a part, or nil
	patience    patience.Estimate // how long callers wait
	open        map[*call]bool    // calls with deliveries that have no result
	lastCall    time.Time         // when the latest call arrived
	watched     int               // how many items without an Attempt were marked as redelivered
	started     bool              // Receive has been called
	looping     bool              // the goroutine of Loop is running
	loopEnded   error             // why Loop has ended; the next Receive returns it
	unreachable error             // the error of the last Probe, until a call arrives
	closed      bool

	hangs hang.Watch
}

var _ broker.Source = (*Source)(nil)

// New returns a source. It starts nothing: the worker does that.
func New(c Config) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}

	s := &Source{
		config:  c,
		log:     adapter.Logger(c.Logger).With("subscription", c.Subscription),
		changed: make(chan struct{}),
		open:    map[*call]bool{},
	}
	s.clientLife, s.endClient = context.WithCancel(context.Background())
	return s, nil
}

// Capabilities implements broker.Source.
func (s *Source) Capabilities() broker.Capabilities {
	c := s.config
	return broker.Capabilities{
		Subscription:  c.Subscription,
		Lease:         c.Lease,
		Redelivery:    c.Redelivery,
		MaxAttempts:   c.MaxAttempts,
		Counts:        c.Counts,
		Order:         c.Order,
		KeyAffinity:   c.KeyAffinity,
		ManyTopics:    c.ManyTopics,
		StableID:      true,
		ParkAtOnce:    true, // a caller that passes one message at a time would wait for each retry
		SenderGivesUp: c.MaxAttempts > 0,
	}
}

// WatchRefusals makes the source call report for each call that Config.QueueWait or Config.Lease
// has ended. With Config.MaxAttempts, the worker calls it, and shows these calls in its Health.
func (s *Source) WatchRefusals(report func(why error)) { s.reportRefusal.Store(&report) }

// Receive implements broker.Source. The worker calls it.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/push: Receive with limit %d: at least 1 is needed", limit)
	}

	for {
		deliveries, changed, err := s.poll(ctx, limit)
		if len(deliveries) > 0 || err != nil {
			return deliveries, err
		}

		// If ctx ends, the next poll returns its error.
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// poll is Receive without waiting. If the queue is empty, it returns a channel that is closed when
// another poll is worthwhile.
func (s *Source) poll(ctx context.Context, limit int) (deliveries []broker.Delivery, changed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return nil, nil, broker.ErrClosed
	}
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}

	// The end of Loop is reported once, and the next Receive starts Loop again. So the worker's
	// pause after an outage is also the pause between two runs of Loop.
	if s.loopEnded != nil {
		err = s.loopEnded
		s.loopEnded = nil
		return nil, nil, err
	}
	s.startClient()

	if !s.hasWaiting() {
		return nil, s.changed, s.unreachable
	}

	size := 0
	for s.hasWaiting() {
		isFull := len(deliveries) >= limit || size >= broker.ReceiveBytes
		if isFull {
			break
		}

		d := s.dequeue()
		d.begin()
		size += len(d.item.raw())
		deliveries = append(deliveries, d)
	}
	return deliveries, nil, nil
}

// dequeue takes the next delivery of the current call, or begins the next call. The caller holds s.mu.
func (s *Source) dequeue() *delivery {
	if s.current == nil {
		i := s.nextCall()
		s.current = s.queue[i]
		s.removeCall(i)
	}

	c := s.current
	d := c.deliveries[c.taken]
	c.taken++
	if c.taken == len(c.deliveries) {
		s.current = nil
	}
	return d
}

// nextCall returns the index of the call that the worker gets next. The caller holds s.mu.
func (s *Source) nextCall() int {
	if s.config.Order != broker.Unordered || s.config.KeyAffinity {
		return 0
	}
	return s.patience.Next(len(s.queue), func(i int) time.Time { return s.queue[i].arrivedAt })
}

// removeCall takes a call out of the queue. The caller holds s.mu.
func (s *Source) removeCall(i int) {
	if i > 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
		return
	}

	// The queue's array would otherwise keep the call and its payloads in memory.
	s.queue[0] = nil
	s.queue = s.queue[1:]
}

// hasWaiting reports whether Receive has a delivery to return. The caller holds s.mu.
func (s *Source) hasWaiting() bool { return s.current != nil || len(s.queue) > 0 }

// Close makes all open and later calls fail. When they have answered, it ends Loop and waits
// for it. The worker calls it.
func (s *Source) Close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	s.queue = nil
	for c := range s.open {
		c.loseFrom(0, errClosed)
	}
	s.wake()
	s.mu.Unlock()

	// An answer may need the client to acknowledge its messages, so the client ends last.
	callsErr := await(ctx, &s.calls, "an answer of Deliver")
	s.endClient()
	clientErr := await(ctx, &s.client, "Config.Loop or Config.Probe")
	return cmp.Or(callsErr, clientErr)
}

// await waits for group until ctx ends. name is for the error.
func await(ctx context.Context, group *sync.WaitGroup, name string) error {
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()

	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("yekbar/push: %s has not returned in time: %w", name, ctx.Err())
	}
}

// wake makes each waiting Receive poll again. The caller holds s.mu.
func (s *Source) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// after is like time.AfterFunc, but holds s.mu while it calls f.
func (s *Source) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		f()
	})
}
