package membroker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
)

// A delivery is one delivery of an entry. Its fields are protected by Broker.mu.
type delivery struct {
	source      *source
	entry       *entry
	attempt     int
	redelivered bool
	settled     bool
	replyLost   bool // acknowledged, but the reply was lost
	lost        chan struct{}
	isLost      bool
	lease       *time.Timer
}

// deliver delivers an entry to a source. The caller holds b.mu.
func (b *Broker) deliver(s *source, e *entry) *delivery {
	e.attempts++
	d := &delivery{source: s, entry: e, attempt: e.attempts, redelivered: e.attempts > 1 || e.repeated, lost: make(chan struct{})}
	e.set(held, d)
	e.topic.counts.Deliveries++

	if lease := b.config.Capabilities.Lease; lease > 0 {
		d.lease = time.AfterFunc(lease, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.expire(d)
		})
	}
	return d
}

// expire ends a delivery's lease. The caller holds b.mu.
func (b *Broker) expire(d *delivery) {
	if d.entry.delivery != d || d.entry.state != held {
		return
	}
	d.lose()
	b.release(d.entry, 0)
}

// lose closes Lost. The caller holds Broker.mu.
func (d *delivery) lose() {
	if !d.isLost {
		d.isLost = true
		close(d.lost)
	}
	d.stopLease()
}

func (d *delivery) stopLease() {
	if d.lease != nil {
		d.lease.Stop()
	}
}

var errRaw = errors.New("yekbar/broker/membroker: PublishRaw published it, so there is no message to decode")

func (d *delivery) Message() (*yekbar.Message, error) {
	if d.entry.message == nil {
		return nil, errRaw
	}
	m := deepcopy.Message(*d.entry.message)
	return &m, nil
}

func (d *delivery) Raw() []byte { return slices.Clone(d.entry.raw) }

func (d *delivery) Attempt() (int, bool) {
	if !d.source.broker.config.Capabilities.Counts {
		return 0, d.redelivered
	}
	return d.attempt, d.redelivered
}

// ReceivedAt implements broker.Stamped.
func (d *delivery) ReceivedAt() time.Time { return d.entry.published }

func (d *delivery) Coordinates() string {
	return fmt.Sprintf("%s %d", d.entry.topic.name, d.entry.number)
}

func (d *delivery) Lost() <-chan struct{} { return d.lost }

func (d *delivery) Ack(ctx context.Context) error {
	b := d.source.broker
	b.mu.Lock()
	defer b.mu.Unlock()

	// The broker has the acknowledgement already, so a repeated Ack only needs a reply.
	if d.replyLost && !d.settled {
		if b.faults.outage {
			return outageError()
		}
		d.settled = true
		return nil
	}

	if err := d.canSettle(ctx); err != nil {
		return err
	}

	// A fault can lose the acknowledgement on its way. The client notices that only if it expects a
	// confirmation.
	confirms := b.config.Capabilities.ConfirmsAck
	switch {
	case b.faults.outage && confirms:
		return outageError()
	case b.faults.outage, useFault(&b.faults.dropAcks):
		if confirms {
			return fmt.Errorf("%w: the acknowledgement was dropped", broker.ErrOutage)
		}
		d.settled = true
		return nil
	}

	b.ack(d)
	if confirms && useFault(&b.faults.dropReplies) {
		d.replyLost = true
		return fmt.Errorf("%w: the acknowledgement's reply was dropped", broker.ErrOutage)
	}
	d.settled = true
	return nil
}

// ack acknowledges the entry, or delivers it again if the fault Repeat asks for
// that. The caller holds b.mu.
func (b *Broker) ack(d *delivery) {
	e := d.entry
	d.stopLease()

	if e.repeats == 0 && !e.repeated {
		e.repeats = b.faults.repeat
	}
	if e.repeats > 0 {
		e.repeats--
		e.repeated = true
		b.release(e, 0)
		return
	}

	if b.config.Capabilities.AckInOrder {
		e.set(ackedBehind, d)
		e.topic.commitPrefix()
		return
	}
	e.set(acked, nil)
	e.topic.skipDone()
}

func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	b := d.source.broker
	b.mu.Lock()
	defer b.mu.Unlock()

	if err := d.canSettle(ctx); err != nil {
		return err
	}
	if b.faults.outage {
		return outageError()
	}
	if d.replyLost {
		return broker.ErrLost
	}

	d.settled = true
	d.stopLease()
	if !b.config.Capabilities.NackDelay {
		delay = 0
	}
	b.release(d.entry, delay)
	return nil
}

func (d *delivery) Extend(ctx context.Context) error {
	b := d.source.broker
	b.mu.Lock()
	defer b.mu.Unlock()

	if err := d.canSettle(ctx); err != nil {
		return err
	}
	switch {
	case !b.config.Capabilities.Extendable:
		return fmt.Errorf("yekbar/broker/membroker: Extend: %w", errors.ErrUnsupported)
	case b.faults.outage:
		return outageError()
	}

	if d.lease != nil {
		d.lease.Reset(b.config.Capabilities.Lease)
	}
	return nil
}

// canSettle returns the reason why the delivery can't be settled or extended,
// or nil. The caller holds Broker.mu.
func (d *delivery) canSettle(ctx context.Context) error {
	switch {
	case d.settled:
		return broker.ErrSettled
	case d.isLost:
		return broker.ErrLost
	}
	return ctx.Err()
}

// encode returns the bytes of a message as Delivery.Raw returns them: the
// length of each field and the field, then the payload.
func encode(m *yekbar.Message) []byte {
	var raw []byte
	part := func(s string) {
		raw = binary.AppendUvarint(raw, uint64(len(s)))
		raw = append(raw, s...)
	}
	for _, s := range []string{m.ID, m.Source, m.Type, m.Subject, m.Time.UTC().Format(time.RFC3339Nano), m.Topic, m.OrderingKey} {
		part(s)
	}
	for _, f := range m.Header {
		part(f.Name)
		part(string(f.Value))
	}
	return append(raw, m.Payload...)
}
