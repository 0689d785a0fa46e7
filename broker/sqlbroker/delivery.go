package sqlbroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A delivery is one lease of a row. It can't be settled after the lease has ended.
type delivery struct {
	adapter.Lease
	source     *Source
	row        *row
	leaseID    string
	ackUnknown bool // an earlier Ack has failed, but may have committed; guarded by Settle
}

// deliver makes a delivery of a row whose lease began at start or later.
func (s *Source) deliver(r *row, token string, start time.Time) *delivery {
	d := &delivery{source: s, row: r, leaseID: fmt.Sprintf("%s-%d", token, r.position)}

	s.mu.Lock()
	s.unsettled[d] = struct{}{}
	s.mu.Unlock()

	d.Begin(start, s.config.Lease, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.unsettled, d)
	})
	return d
}

// Ack deletes the message, or marks it as acknowledged, and returns after COMMIT.
// After an outage it is unknown whether the database has done it, and Ack may be
// called again.
func (d *delivery) Ack(ctx context.Context) error {
	return d.Settle(ctx, func() error {
		err := d.source.batcher.Do(ctx, operation{kind: ack}, d)

		// An earlier Ack may have committed without an answer. This one then finds no leased row,
		// although the lease was not lost.
		if errors.Is(err, broker.ErrLost) && d.ackUnknown {
			acknowledged, lookErr := d.source.isAcknowledged(ctx, d.row.position)
			if lookErr != nil {
				return lookErr
			}
			if acknowledged {
				return nil
			}
		}

		if err != nil {
			d.ackUnknown = true
		}
		return err
	})
}

// Nack ends the lease. The message is due again after the delay.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	return d.Settle(ctx, func() error {
		return d.source.batcher.Do(ctx, operation{kind: nack, delay: max(delay, 0)}, d)
	})
}

// Extend renews the lease to its full length.
func (d *delivery) Extend(ctx context.Context) error {
	return d.Lease.Extend(ctx, func() (time.Duration, error) {
		err := d.source.batcher.Do(ctx, operation{kind: extend}, d)
		return d.source.config.Lease, err
	})
}

// Coordinates returns the queue and the position of the row.
func (d *delivery) Coordinates() string {
	return fmt.Sprintf("%s %d", d.source.config.Queue, d.row.position)
}

// ReceivedAt implements broker.Stamped. It returns when the message was inserted.
func (d *delivery) ReceivedAt() time.Time { return d.row.enqueued }

func (d *delivery) Attempt() (int, bool) { return d.row.deliveries, d.row.deliveries > 1 }

func (d *delivery) Raw() []byte { return d.row.raw() }

func (d *delivery) Message() (*yekbar.Message, error) {
	return d.row.message(d.source.config.Queue)
}
