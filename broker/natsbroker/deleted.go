package natsbroker

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// This file is about a stream or a consumer that was deleted, or whose server has lost its data.
// An open source doesn't create them again: an operator or a rewind may be replacing them.

func isMissing(err error) bool {
	return errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, jetstream.ErrConsumerNotFound)
}

// explainDeleted replaces the advice for a start by that for an open source. It returns other
// errors unchanged.
func (s *Source) explainDeleted(err error) error {
	if !isMissing(err) {
		return err
	}

	what := fmt.Sprintf("the consumer %q of the stream %q", s.config.Durable, s.config.Stream)
	create := "EnsureConsumer, or nats consumer add"
	createdAtStart := s.ensures
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		what = fmt.Sprintf("the stream %q", s.config.Stream)
		create = "EnsureStream and EnsureConsumer, or nats stream add and nats consumer add"
		createdAtStart = len(s.wantedStream.Subjects) > 0
	}

	cure := "create it again (" + create + "), and restart the service"
	if createdAtStart {
		cure = "restart the service, which creates it again"
	}
	return &mappedError{"yekbar/broker/natsbroker: " + what + " was deleted, or the server has lost its data: " + cure, []error{err}}
}

// waiting returns the messages that wait for the consumer. If the stream also has other subjects,
// they reach further than the range.
func (s snapshot) waiting() broker.Loss {
	if s.streamUnknown() || s.consumer.NumPending == 0 {
		return broker.Loss{}
	}
	next := max(s.consumer.Delivered.Stream+1, s.stream.State.FirstSeq)
	return broker.Loss{
		Partition: s.consumer.Stream, Log: s.created(),
		From: strconv.FormatUint(firstUnacknowledged(s.consumer), 10),
		To:   strconv.FormatUint(next+s.consumer.NumPending, 10),
	}
}

// replaces reports whether the stream has begun empty after the one with this creation time.
func (s snapshot) replaces(created string) bool {
	return !s.streamUnknown() && created != "" && created != s.created() && !s.isCopy()
}

// followStream reports a stream that is no longer the one with this creation time, and the
// messages that were waiting in that one.
func (s *Source) followStream(created string, now snapshot) {
	if !now.replaces(created) {
		s.monitor.backlog.Reached(s.config.Stream, now.created(), strconv.FormatUint(firstUnacknowledged(now.consumer), 10))
		return
	}

	s.config.Logger.Warn("the stream was created again, and the consumer goes on in the new one. If messages were waiting in the old one, they are lost",
		"stream", s.config.Stream, "consumer", s.config.Durable)
	s.monitor.backlog.LoseIf(func(waiting broker.Loss) bool { return waiting.Log == created }, &s.monitor.losses)
}
