package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

	taken   bool        // it has left ShareSource.ready: Receive has returned it, or expire has released it
	lockEnd time.Time   // a little before the broker's lock ends
	timer   *time.Timer // calls expire

	isLost       bool
	lostByOutage bool // the connection was lost

	pending    *acknowledgement // waits to be sent, or for its answer
	settled    int8             // ackAccept or ackRelease; 0 if it is not settled
	unreported bool             // it was settled after the caller of Ack or Nack had stopped waiting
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

// newDelivery makes a delivery of a record that the broker has locked for this member, and adds it
// to the ready ones. ShareSource.mu is held.
func (sess *session) newDelivery(at topicIDPartition, r *kgo.Record, attempt int, now time.Time) {
	s := sess.source
	d := &shareDelivery{
		source:    s,
		session:   sess,
		partition: at,
		record:    r,
		attempt:   attempt,
		lost:      make(chan struct{}),
		lockEnd:   now.Add(s.lockDuration()),
	}

	// An acknowledgement names only the record's offset. So an earlier delivery of the same record
	// must end, or settling it would settle this one.
	if previous := s.unsettled[d.position()]; previous != nil {
		previous.lose()
	}

	s.unsettled[d.position()] = d
	sess.unsettled++
	s.ready = append(s.ready, d)

	// If no Receive takes the delivery within half of the lock, expire gives it back.
	d.timer = time.AfterFunc(s.lockDuration()/2, d.expire)
}

// lockDuration returns 5 % less than the broker's lock, because that lock began before the record
// arrived.
func (s *ShareSource) lockDuration() time.Duration { return s.caps.Lease - s.caps.Lease/20 }

func (d *shareDelivery) position() recordPosition {
	return recordPosition{topicPartition{d.record.Topic, d.record.Partition}, d.record.Offset}
}

// settle has the session send an acknowledgement, and waits for its result. A delivery has at
// most one acknowledgement at a time.
func (d *shareDelivery) settle(ctx context.Context, kind int8) error {
	s := d.source
	for {
		if err := ctx.Err(); err != nil {
			return err
		}

		s.mu.Lock()
		if ended, err := d.resultIfEnded(kind); ended {
			s.mu.Unlock()
			return err
		}
		ack := d.pending
		isOwn := ack == nil
		if isOwn {
			ack = d.enqueue(kind)
		}
		s.mu.Unlock()

		select {
		case <-ack.done:
		case <-ctx.Done():
		}

		// If the acknowledgement was that of another call, this call starts over.
		if isOwn {
			return d.result(ctx, ack)
		}
	}
}

// resultIfEnded reports whether the delivery is settled or lost. If so, err is the result for a
// call that wants to send an acknowledgement of this kind. ShareSource.mu is held.
func (d *shareDelivery) resultIfEnded(kind int8) (ended bool, err error) {
	switch {
	case d.settled == kind && d.unreported:
		// An earlier call has succeeded after its context had ended. This call reports that, once.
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

// enqueue makes the delivery's pending acknowledgement, and hands it to the session.
// ShareSource.mu is held.
func (d *shareDelivery) enqueue(kind int8) *acknowledgement {
	ack := &acknowledgement{
		topicIDPartition: d.partition,
		topicName:        d.record.Topic,
		first:            d.record.Offset,
		last:             d.record.Offset,
		kind:             kind,
		delivery:         d,
		done:             make(chan struct{}),
	}
	d.pending = ack

	// After Close was called, the session may have sent its last request.
	if d.source.ctx.Err() != nil {
		ack.resolve(fmt.Errorf("%w: the source is being closed", broker.ErrLost))
		return ack
	}

	d.session.acks = append(d.session.acks, ack)
	signal(d.session.wake)
	return ack
}

// result returns the result of an acknowledgement. If there is none yet, it returns ctx.Err().
// The acknowledgement is sent all the same, and the next call of settle learns of its success.
func (d *shareDelivery) result(ctx context.Context, ack *acknowledgement) error {
	d.source.mu.Lock()
	defer d.source.mu.Unlock()

	if d.pending == ack {
		ack.abandoned = true
		return ctx.Err()
	}
	return ack.err
}

// expire is called by the delivery's timer. It ends a delivery whose lock is over, or gives it
// back if no Receive has taken it.
func (d *shareDelivery) expire() {
	d.source.mu.Lock()
	defer d.source.mu.Unlock()

	isUntouched := !d.taken && d.pending == nil && d.settled == 0
	switch {
	case d.taken && time.Now().Before(d.lockEnd):
		// Receive or Extend has reset the timer while this call waited for the mutex.
	case isUntouched:
		d.releaseUntaken()
	default:
		d.lose()
	}
}

// releaseUntaken gives back a delivery that no Receive has taken, so that another member can have
// the message. ShareSource.mu is held.
func (d *shareDelivery) releaseUntaken() {
	s := d.source
	if i := slices.Index(s.ready, d); i >= 0 {
		s.ready = append(s.ready[:i:i], s.ready[i+1:]...)
	}
	d.enqueue(ackRelease)

	// If the release fails, the next call of expire ends the delivery.
	d.timer.Reset(time.Until(d.lockEnd))
	d.taken = true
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
