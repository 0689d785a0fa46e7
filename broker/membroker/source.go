package membroker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// How the broker works
//
// Publish (publisher.go) appends an entry to its topic (topic.go), and the message then counts as
// sent. Receive (this file) makes deliveries of waiting entries, which are then held. Ack
// (delivery.go) changes the entry to acked before it returns. Nack, the end of a lease and Close
// make it wait again, unless it has reached Capabilities.MaxAttempts. A late Ack returns
// broker.ErrLost.
//
// With Capabilities.AckInOrder, an entry is acked only when all earlier entries are finished too.
// Until then it is ackedBehind, and Close makes it wait again.
//
// There is no connection to lose. faults.go imitates outages, and lost acknowledgements and replies.
//
// Broker.mu guards all topics, entries and deliveries. The broker starts no goroutines, except for
// the timers of leases and delays.

// Source returns a source for topics. All sources of a topic share its
// messages, like workers of the same consumer.
func (b *Broker) Source(topics ...string) broker.Source {
	s := &source{broker: b, closed: make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range topics {
		s.topics = append(s.topics, b.topic(name))
	}
	return s
}

type source struct {
	broker *Broker
	topics []*topic
	once   sync.Once
	closed chan struct{}
	losses adapter.Losses
	next   int // the topic that is asked first; protected by Broker.mu
}

func (s *source) Capabilities() broker.Capabilities {
	c := s.broker.config.Capabilities
	c.ManyTopics = c.ManyTopics || len(s.topics) > 1
	return c
}

func (s *source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/membroker: Receive was called with limit %d; use at least 1", limit)
	}
	if err := s.delay(ctx); err != nil {
		return nil, err
	}

	for {
		if err := s.skipTrimmed(ctx); err != nil {
			return nil, err
		}
		deliveries, changed, err := s.take(ctx, limit)
		if err != nil || len(deliveries) > 0 {
			return deliveries, err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.closed:
			return nil, broker.ErrClosed
		}
	}
}

// delay waits as long as SlowReceive says.
func (s *source) delay(ctx context.Context) error {
	s.broker.mu.Lock()
	d := s.broker.faults.slowReceive
	s.broker.mu.Unlock()
	if d == 0 {
		return nil
	}

	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closed:
		return broker.ErrClosed
	}
}

func (s *source) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

// take delivers messages if there are any. Otherwise it returns a channel that
// is closed when there may be some.
func (s *source) take(ctx context.Context, limit int) ([]broker.Delivery, <-chan struct{}, error) {
	b := s.broker
	b.mu.Lock()
	defer b.mu.Unlock()

	switch {
	case s.isClosed():
		return nil, nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case b.faults.outage:
		return nil, nil, outageError()
	}

	// Each call begins with another topic, so that a full topic can't starve the others.
	now := time.Now()
	var deliveries []broker.Delivery
	bytes := 0
	for i := range s.topics {
		t := s.topics[(s.next+i)%len(s.topics)]
		for _, e := range b.next(t, limit-len(deliveries), now) {
			if bytes >= broker.ReceiveBytes {
				break
			}
			deliveries = append(deliveries, b.deliver(s, e))
			bytes += len(e.raw)
		}
		if len(deliveries) == limit {
			break
		}
	}
	s.next++
	return deliveries, b.changed, nil
}

// Close gives back all deliveries that are not settled.
func (s *source) Close(context.Context) error {
	s.once.Do(func() {
		b := s.broker
		b.mu.Lock()
		defer b.mu.Unlock()
		close(s.closed)

		for _, t := range s.topics {
			for _, e := range t.all[t.done:] {
				if e.delivery == nil || e.delivery.source != s {
					continue
				}
				if e.state == held {
					e.delivery.lose()
				}
				b.release(e, 0)
			}
		}
	})
	return nil
}
