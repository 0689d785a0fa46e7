package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A delivery is one delivery of an entry. The owner and the count of deliveries identify
// it. After its lease it can't be settled any more, because another source may have the
// entry.
type delivery struct {
	adapter.Lease
	source     *Source
	entry      entry
	count      int64 // the server's count of the entry's deliveries, with this one
	trimmed    bool  // the stream no longer has the entry, so there is no message
	ackUnknown bool  // an acknowledgement was sent and not answered; guarded by Settle
}

// Ack acknowledges the entry, but only if this is still its latest delivery. It returns
// when the server has answered. After an outage it is unknown whether the entry is
// acknowledged; call Ack again.
func (d *delivery) Ack(ctx context.Context) error {
	return d.Settle(ctx, func() error {
		err := d.acknowledge(ctx)
		return d.problem(err, "settling")
	})
}

// Nack gives the entry back, and it is delivered again after delay. If delay is longer than
// the lease, this works only while the source is open.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	return d.Settle(ctx, func() error {
		err := d.source.giveBack(ctx, d, max(delay, 0))
		return d.problem(err, "settling")
	})
}

// Extend renews the lease to its full length.
func (d *delivery) Extend(ctx context.Context) error {
	return d.Lease.Extend(ctx, func() (time.Duration, error) {
		// The lease of a trimmed entry exists only in this process.
		if d.trimmed {
			return d.source.config.Lease, nil
		}

		err := d.resetIdleTime(ctx)
		return d.source.config.Lease, d.problem(err, "extending")
	})
}

// Coordinates returns the stream and the entry's ID.
func (d *delivery) Coordinates() string { return d.source.config.Stream + " " + d.entry.id }

// ReceivedAt implements broker.Stamped. It returns the time in the entry's ID, if the
// server made the ID.
func (d *delivery) ReceivedAt() time.Time { return receivedAt(d.entry.id) }

// Attempt returns the server's count of deliveries.
func (d *delivery) Attempt() (int, bool) { return int(d.count), d.count > 1 }

// Raw returns the entry's fields as the protocol writes a list, or nil for a trimmed entry.
func (d *delivery) Raw() []byte {
	if d.trimmed {
		return nil
	}
	return d.entry.raw()
}

// Message decodes the entry. Each call returns a new copy. For a trimmed entry it returns
// ErrTrimmed.
func (d *delivery) Message() (*yekbar.Message, error) {
	if d.trimmed {
		return nil, d.undecodable(ErrTrimmed)
	}

	m, err := d.source.config.decode(d.entry)
	if err != nil {
		return nil, d.undecodable(err)
	}
	return m, nil
}

func (d *delivery) undecodable(err error) error {
	return fmt.Errorf("yekbar/broker/redisbroker: the entry %s of the stream %q: %w", d.entry.id, d.source.config.Stream, err)
}

// acknowledge sends the acknowledgement. d.Settle runs one such call at a time.
func (d *delivery) acknowledge(ctx context.Context) error {
	if d.trimmed {
		return d.ackTrimmed(ctx)
	}

	reply, err := d.source.script(ctx, ackScript, d.source.consumer, d.entry.id, d.count)
	if err != nil {
		d.ackUnknown = d.ackUnknown || unanswered(err)
		return err
	}

	// If the entry is not pending, an earlier Ack without an answer has probably arrived. Even if
	// another consumer has acknowledged the entry, nothing is left to do.
	answer, err := number(reply)
	if answer == answerGone && d.ackUnknown {
		return nil
	}
	return errors.Join(err, answerError(answer))
}

// ackTrimmed acknowledges a trimmed entry, whoever owns it, because its message is lost in
// any case.
func (d *delivery) ackTrimmed(ctx context.Context) error {
	acknowledged, err := call(ctx, d.source.client, "XACK", d.source.config.Stream, d.source.config.Group, d.entry.id)
	if err != nil {
		return err
	}

	// Several sources can deliver the same trimmed entry. Only the first XACK counts it.
	if acknowledged == int64(1) {
		d.source.trimmedCount.Add(1)
	}
	d.source.forgetTrimmed(d.entry.id)
	return nil
}

// resetIdleTime renews the lease at the server, if this is still the entry's latest delivery.
func (d *delivery) resetIdleTime(ctx context.Context) error {
	reply, err := d.source.script(ctx, extendScript, d.source.consumer, d.entry.id, d.count)
	if err != nil {
		return err
	}

	answer, err := number(reply)
	return errors.Join(err, answerError(answer))
}

// answerError returns the error for a script's answer.
func answerError(answer int64) error {
	switch answer {
	case answerDone:
		return nil
	case answerGone:
		return fmt.Errorf("%w: it was acknowledged by another consumer", broker.ErrLost)
	}
	return fmt.Errorf("%w: another consumer claimed it", broker.ErrLost)
}

// problem returns err with what failed. If the group does not exist any more, the delivery
// is lost.
func (d *delivery) problem(err error, doing string) error {
	err = classify(err)
	if errors.Is(err, ErrNoGroup) {
		err = fmt.Errorf("%w: %w", broker.ErrLost, err)
	}
	return d.source.problem(err, doing+" the entry "+d.entry.id)
}

func (s *Source) newDelivery(e entry, count int64) *delivery {
	return s.track(&delivery{source: s, entry: e, count: count})
}

// newTrimmedDelivery makes a delivery of an entry that the stream no longer has.
func (s *Source) newTrimmedDelivery(id string, count int64) *delivery {
	s.mu.Lock()
	s.trimmedIDs[id] = struct{}{}
	s.mu.Unlock()

	return s.track(&delivery{source: s, entry: entry{id: id}, count: count, trimmed: true})
}

// track starts the delivery's lease, and keeps the delivery in s.unsettled until it is
// settled or lost.
func (s *Source) track(d *delivery) *delivery {
	s.mu.Lock()
	s.unsettled[d] = struct{}{}
	s.mu.Unlock()

	d.Begin(time.Now(), s.config.Lease, d.ended)
	return d
}

// ended is called once, when the delivery is settled or lost.
func (d *delivery) ended() {
	s := d.source
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.unsettled, d)

	// After a lost lease, claim may deliver a trimmed entry again. Ack and Nack allow that
	// themselves, because Nack may have to wait for a delay first.
	if d.trimmed && isClosed(d.Lost()) {
		delete(s.trimmedIDs, d.entry.id)
	}
}

// forgetTrimmed allows claim to deliver a trimmed entry again.
func (s *Source) forgetTrimmed(id string) {
	s.mu.Lock()
	delete(s.trimmedIDs, id)
	s.mu.Unlock()
}
