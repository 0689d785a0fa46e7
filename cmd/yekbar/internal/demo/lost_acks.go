package demo

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/yekbar-go/yekbar/broker"
)

// Of a thousand messages, this many are delivered again although a worker has
// handled and acknowledged them.
const (
	acksLost   = 20 // the acknowledgement is lost; the broker delivers again after the lease
	acksNacked = 30 // the broker gets a negative acknowledgement, and delivers again at once
)

// longestLease is the longest lease for which the demo loses acknowledgements.
const longestLease = 5 * lease

// lossyAcks is a source that loses some acknowledgements, as a lost connection
// or a slow worker does. It does so only at a message's first delivery.
type lossyAcks struct {
	broker.Source
	loses  bool // false: acknowledgements only become negative, and none is lost
	mu     sync.Mutex
	random *rand.Rand
}

func (*lossyAcks) Unwrap() any { return nil }

func newLossyAcks(s broker.Source, c workerConfig) *lossyAcks {
	// A message whose acknowledgement is lost comes again when its lease ends.
	// Without a short lease, or if it holds up all later messages, the demo
	// would wait too long.
	caps := s.Capabilities()
	loses := caps.Lease > 0 && caps.Lease <= longestLease && !caps.AckInOrder
	return &lossyAcks{Source: s, loses: loses, random: rand.New(rand.NewPCG(c.Seed, uint64(c.Number)))}
}

func (f *lossyAcks) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := f.Source.Receive(ctx, limit)
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, d := range ds {
		if n, again := d.Attempt(); n > 1 || again {
			continue
		}
		switch n := f.random.IntN(1000); {
		case n < acksLost && f.loses:
			ds[i] = lostAck{d}
		case n < acksLost+acksNacked:
			ds[i] = nackedAck{d}
		}
	}
	return ds, err
}

type lostAck struct{ broker.Delivery }

func (lostAck) Ack(context.Context) error { return nil }

type nackedAck struct{ broker.Delivery }

func (d nackedAck) Ack(ctx context.Context) error { return d.Nack(ctx, 0) }

// countingSource reports to the parent how many deliveries it receives. A
// broker that is killed loses its own count, and some brokers have none.
type countingSource struct {
	broker.Source
	reporter *reporter
}

// Unwrap hides the adapter's optional interfaces on purpose: the demo shows only what claims do.
func (*countingSource) Unwrap() any { return nil }

func (c *countingSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := c.Source.Receive(ctx, limit)
	if len(ds) > 0 {
		err = errors.Join(err, c.reporter.report(event{Kind: eventReceived, Count: len(ds)}))
	}
	return ds, err
}
