package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A shareDelivery is one delivery of a record. It belongs to the session by which it
// arrived. The fields that change are guarded by ShareSource.mu.
type shareDelivery struct {
	source    *ShareSource
	session   *session
	partition topicIDPartition
	record    *kgo.Record
	attempt   int
	lost      chan struct{}

	isLost       bool
	lostByOutage bool             // the connection was lost
	received     bool             // Receive has returned it
	lockEnd      time.Time        // when the broker's lock ends
	timer        *time.Timer      // calls expire
	settled      int8             // ackAccept or ackRelease; 0 if it is not settled
	unreported   bool             // it was settled after the caller of Ack or Nack had stopped waiting
	pending      *acknowledgement // being sent
}

var (
	_ broker.Stamped = (*shareDelivery)(nil)
	_ broker.Renamed = (*shareDelivery)(nil)
)

// Ack accepts the message, and returns when the broker has confirmed that. If ctx ends
// first, the message may have been accepted; call Ack again.
func (d *shareDelivery) Ack(ctx context.Context) error { return d.settle(ctx, ackAccept) }

// Nack releases the message, and returns when the broker has confirmed that. The broker
// delivers it again at once; it ignores the delay.
func (d *shareDelivery) Nack(ctx context.Context, _ time.Duration) error {
	return d.settle(ctx, ackRelease)
}

// Extend renews the broker's lock.
func (d *shareDelivery) Extend(ctx context.Context) error {
	if !d.source.caps.Extendable {
		return fmt.Errorf("yekbar/broker/kafkabroker: Extend: %w: the share group %q has %s=false", errors.ErrUnsupported, d.source.config.Group, settingRenew)
	}
	return d.settle(ctx, ackRenew)
}

// Lost is closed when the lock or the connection is lost.
func (d *shareDelivery) Lost() <-chan struct{} { return d.lost }

// Coordinates returns topic/partition/offset@ID, like those of a Source.
func (d *shareDelivery) Coordinates() string {
	return coordinates(d.FormerCoordinates(), d.partition.topic)
}

// FormerCoordinates implements broker.Renamed. It returns the coordinates without the
// topic's ID, as earlier releases did.
func (d *shareDelivery) FormerCoordinates() string {
	return fmt.Sprintf("%s/%d", d.position().topicPartition, d.record.Offset)
}

// Attempt returns the broker's count of deliveries.
func (d *shareDelivery) Attempt() (int, bool) { return d.attempt, d.attempt > 1 }

// ReceivedAt implements broker.Stamped, like that of a Source.
func (d *shareDelivery) ReceivedAt() time.Time { return receivedAt(d.record) }

// ProducedAt implements broker.Dated. It returns the timestamp of the record.
func (d *shareDelivery) ProducedAt() time.Time { return d.record.Timestamp }

// Raw returns the whole record as text, with its key and headers.
func (d *shareDelivery) Raw() []byte { return raw(d.record) }

// Message decodes the record. Each call returns a new copy.
func (d *shareDelivery) Message() (*yekbar.Message, error) {
	m, err := decode(d.record)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: %s: %w", d.Coordinates(), err)
	}
	return m, nil
}

// newDelivery makes a delivery of a record that the broker has locked for this member.
// ShareSource.mu is held.
func (sess *session) newDelivery(at topicIDPartition, r *kgo.Record, attempt int, now time.Time) {
	s := sess.source
	d := &shareDelivery{source: s, session: sess, partition: at, record: r, attempt: attempt, lost: make(chan struct{}), lockEnd: now.Add(s.lockDuration())}
	// The same record was delivered before. Settling that delivery would settle this one.
	if before := s.unsettled[d.position()]; before != nil {
		before.lose()
	}
	s.unsettled[d.position()] = d
	sess.unsettled++
	s.ready = append(s.ready, d)
	// If no Receive takes the delivery within half of the lock, expire gives it back.
	d.timer = time.AfterFunc(s.lockDuration()/2, d.expire)
}

// lockDuration returns a little less than the broker's lock, which began before the record
// arrived.
func (s *ShareSource) lockDuration() time.Duration { return s.caps.Lease - s.caps.Lease/20 }

func (d *shareDelivery) position() recordPosition {
	return recordPosition{topicPartition{d.record.Topic, d.record.Partition}, d.record.Offset}
}

// settle sends an acknowledgement and waits for its result. One call at a time can do so.
func (d *shareDelivery) settle(ctx context.Context, kind int8) error {
	s := d.source
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.mu.Lock()
		if over, err := d.settledAs(kind); over {
			s.mu.Unlock()
			return err
		}
		a, own := d.pending, false
		if a == nil {
			a, own = d.enqueue(kind), true
		}
		s.mu.Unlock()
		select {
		case <-a.done:
		case <-ctx.Done():
		}
		if own {
			return d.result(ctx, a)
		}
	}
}

// settledAs reports whether the delivery can't be settled any more, and what a call that
// wants to settle it as kind returns: nil if an earlier call did so without learning it.
// ShareSource.mu is held.
func (d *shareDelivery) settledAs(kind int8) (over bool, err error) {
	switch {
	case d.settled == kind && d.unreported:
		d.unreported = false
		return true, nil
	case d.settled != 0:
		return true, broker.ErrSettled
	case d.isLost && d.lostByOutage:
		return true, errLostByOutage
	case d.isLost:
		return true, broker.ErrLost
	}
	return false, nil
}

// enqueue has the session send an acknowledgement. ShareSource.mu is held.
func (d *shareDelivery) enqueue(kind int8) *acknowledgement {
	a := d.newAck(kind)
	if d.source.ctx.Err() != nil {
		// The session is being closed, and may have sent its last request.
		a.resolve(fmt.Errorf("%w: the source is being closed", broker.ErrLost))
		return a
	}
	d.session.acks = append(d.session.acks, a)
	signal(d.session.wake)
	return a
}

// newAck returns an acknowledgement for this delivery.
func (d *shareDelivery) newAck(kind int8) *acknowledgement {
	d.pending = &acknowledgement{topicIDPartition: d.partition, name: d.record.Topic, first: d.record.Offset, last: d.record.Offset, kind: kind, delivery: d, done: make(chan struct{})}
	return d.pending
}

// result returns the result of an acknowledgement. If there is none yet, it returns
// ctx.Err(), and the next call of settle gets the result.
func (d *shareDelivery) result(ctx context.Context, a *acknowledgement) error {
	d.source.mu.Lock()
	defer d.source.mu.Unlock()
	if d.pending == a {
		a.abandoned = true
		return ctx.Err()
	}
	return a.err
}

// expire ends a delivery whose lock is over, or gives it back if no Receive has taken it.
func (d *shareDelivery) expire() {
	d.source.mu.Lock()
	defer d.source.mu.Unlock()
	switch {
	case d.received && time.Now().Before(d.lockEnd): // Receive or Extend has just reset the timer
	case d.received || d.pending != nil || d.settled != 0:
		d.lose()
	default:
		for i, other := range d.source.ready {
			if other == d {
				d.source.ready = append(d.source.ready[:i:i], d.source.ready[i+1:]...)
				break
			}
		}
		d.enqueue(ackRelease)
		d.timer.Reset(time.Until(d.lockEnd))
		d.received = true // the next call of expire ends the delivery
	}
}

// lose ends the delivery, unless it is settled. ShareSource.mu is held.
func (d *shareDelivery) lose() {
	if d.isLost || d.settled != 0 {
		return
	}
	d.isLost = true
	close(d.lost)
	d.forget()
}

// forget removes the delivery from the unsettled ones. ShareSource.mu is held.
func (d *shareDelivery) forget() {
	d.timer.Stop()
	d.session.unsettled--
	if d.source.unsettled[d.position()] == d {
		delete(d.source.unsettled, d.position())
	}
}
