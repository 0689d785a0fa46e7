package natsbroker

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A power cut can cost a stream its last messages, while the consumer keeps its place. New messages
// then get the sequences of the lost ones, and the consumer skips them. Newer servers move the
// consumer back by themselves, unless it has replicas. No server tells its clients of the loss.
//
// So after each sign of a restart, Receive compares the stream with its known end (known_end.go)
// before it asks for messages. move_back.go repairs the consumer.

// A lostEnd describes the messages that a stream has lost from its end.
type lostEnd struct {
	Loss
	// restart is a sequence before which the stream has no message from after the loss.
	restart uint64
}

// isSkippedBy reports whether the consumer may skip messages from after the loss, or may have done so.
func (l lostEnd) isSkippedBy(now snapshot) bool {
	if l.Messages == 0 {
		return false
	}
	isAhead := now.passed() > now.stream.State.LastSeq
	return isAhead || (now.passed() >= l.restart && !serverMovesBack(now))
}

// checkEnd does nothing unless the stream's end is in doubt. Then it reports a lost end, and moves
// the consumer back to it. s.receiving is locked.
func (s *Source) checkEnd(ctx context.Context) error {
	known, doubts := s.end.beginCheck()
	if doubts == 0 {
		return nil
	}

	now, stream, err := s.readEnd(ctx, known)
	if err != nil {
		return asOutage(ctx, err)
	}
	lost, err := s.findLostEnd(ctx, stream, known, now)
	if err != nil {
		return asOutage(ctx, err)
	}

	if lost.Messages > 0 {
		if err := s.followLostEnd(ctx, lost, now); err != nil {
			return err
		}

		// A replaced consumer must be noticed now. Later, that would end its deliveries.
		if now, err = s.refresh(ctx); err != nil {
			return asOutage(ctx, err)
		}
	}

	s.end.endCheck(doubts, endOf(now))
	return nil
}

// lastAcknowledged returns the consumer's acknowledgement floor, without the messages that it has
// only skipped. Those have no claims, and would look like the gap of a restored database. stream
// was read after now.
func (s *Source) lastAcknowledged(ctx context.Context, stream jetstream.Stream, now snapshot) (uint64, error) {
	floor := now.consumer.AckFloor.Stream
	known, inDoubt := s.end.read()
	if !inDoubt {
		return floor, nil
	}

	now.stream = stream.CachedInfo()
	lost, err := s.findLostEnd(ctx, stream, known, now)
	if lost.isSkippedBy(now) {
		floor = min(floor, lost.restart-1)
	}
	return floor, err
}

// readEnd returns a snapshot whose stream was read after its consumer. So the consumer is ahead of
// the stream only after a loss. stream is nil if the user may not read it.
func (s *Source) readEnd(ctx context.Context, known endMark) (now snapshot, stream jetstream.Stream, err error) {
	now, err = s.refresh(ctx)
	if err != nil || now.streamUnknown() {
		return now, nil, err
	}

	read := func() error {
		asking, cancel := withPatience(ctx, s.nc, callTimeout)
		defer cancel()
		stream, err = s.js.Stream(asking, s.config.Stream)
		if err == nil {
			now.stream = stream.CachedInfo()
		}
		return problem(s.js, err, "stream %q", s.config.Stream)
	}
	if err := read(); err != nil {
		return now, nil, err
	}
	isShorter := now.stream.State.LastSeq < now.reached(known)
	if !isShorter || now.stream.Config.Replicas <= 1 {
		return now, stream, nil
	}

	// A new leader may still be storing the last messages. Without a leader, any replica answers.
	if !pause(ctx, askAgainAfter) {
		return now, nil, ctx.Err()
	}
	if err := read(); err != nil {
		return now, nil, err
	}
	if cluster := now.stream.Cluster; cluster != nil && cluster.Leader == "" {
		return now, nil, s.nameConsumer(fmt.Errorf("%w: the stream has no leader", broker.ErrOutage))
	}
	return now, stream, nil
}

// reached returns the last sequence that the stream is known to have had.
func (s snapshot) reached(known endMark) uint64 {
	reached := s.passed()
	if known.appliesTo(s) {
		reached = max(reached, known.sequence)
	}
	return reached
}

// passed returns the last sequence that the consumer has passed. It is 0 if the consumer still waits
// for its start, which may lie beyond the stream's end.
func (s snapshot) passed() uint64 {
	if s.consumer.Delivered.Stream < s.consumer.Config.OptStartSeq {
		return 0
	}
	return s.consumer.Delivered.Stream
}

// findLostEnd returns a result with no Messages if the stream has lost nothing.
func (s *Source) findLostEnd(ctx context.Context, stream jetstream.Stream, known endMark, now snapshot) (lostEnd, error) {
	if now.streamUnknown() {
		return lostEnd{}, nil
	}

	state := now.stream.State
	reached := now.reached(known)
	if reached <= state.LastSeq {
		if replaced, err := s.endIsReplaced(ctx, stream, known, now); !replaced {
			return lostEnd{}, err
		}
	}

	// All messages from after the loss are newer than the known end, and than a consumer that skips them.
	before := now.consumer.Created
	if known.appliesTo(now) {
		before = known.storedAt
	}
	restart, err := s.firstStoredFrom(ctx, stream, before.Add(time.Nanosecond), min(reached, state.LastSeq)+1)
	if err != nil {
		return lostEnd{}, err
	}

	// Without a known end, restart can be far too early for the report.
	from := min(restart, reached)
	if !known.appliesTo(now) {
		from = state.LastSeq + 1
	}
	loss := Loss{Stream: s.config.Stream, Consumer: s.config.Durable, From: from, To: reached + 1, Messages: reached + 1 - from, fromEnd: true}
	return lostEnd{Loss: loss, restart: restart}, nil
}

// endIsReplaced reports whether a newer message has the sequence of the known end.
func (s *Source) endIsReplaced(ctx context.Context, stream jetstream.Stream, known endMark, now snapshot) (bool, error) {
	state := now.stream.State
	if !known.appliesTo(now) || known.sequence < state.FirstSeq || !state.LastTime.After(known.storedAt) {
		return false, nil
	}

	m, err := s.storedMessage(ctx, stream, known.sequence)
	if err != nil {
		// If the server answers other questions, this user may not read stored messages.
		_, err = s.refresh(ctx)
		return false, err
	}
	return m != nil && m.Time.After(known.storedAt), nil
}

// followLostEnd reports the loss, and has the consumer deliver the messages that were stored since.
func (s *Source) followLostEnd(ctx context.Context, lost lostEnd, now snapshot) error {
	// The acknowledgement of a lost message would settle the new one with its sequence.
	s.pull.unsubscribe()
	s.pull.discardArrived()
	s.loseRun(errEndLost)

	s.reportLostEnd(lost.Loss, now)
	if err := s.monitor.losses.Flush(ctx); err != nil {
		return err
	}

	if !lost.isSkippedBy(now) {
		return nil
	}
	return s.moveBack(ctx, now, min(lost.restart, firstUnacknowledged(now.consumer)))
}

// errEndLost is an outage too, so that no attempt of the messages is counted.
var errEndLost = &mappedError{"the delivery is lost: the server has lost the end of its stream", []error{broker.ErrLost, broker.ErrOutage}}

// serverMovesBack reports whether the server, at its start, moves the consumer back to the stream's end.
func serverMovesBack(now snapshot) bool {
	return isAtLeast(now.consumer.Config.Metadata[metaVersion], 2, 14, 0) && !now.consumerIsReplicated()
}

func (s *Source) reportLostEnd(l Loss, now snapshot) {
	s.monitor.losses.Add(broker.Loss{
		Partition: l.Stream, Log: now.created(),
		From: strconv.FormatUint(l.From, 10), To: strconv.FormatUint(l.To, 10),
		Cause: "the server has lost the end of its stream, as in a power cut without sync_interval: always. The range is an estimate. Messages that were already handled stay applied",
	})

	s.config.Logger.Error("the server has lost the end of the stream", "stream", l.Stream, "consumer", l.Consumer, "messages", l.Messages, "loss", l.String())
	if s.config.OnLoss != nil {
		adapter.Watch(s.config.Logger, "natsbroker.SourceConfig.OnLoss", func() { s.config.OnLoss(l) })
	}
}
