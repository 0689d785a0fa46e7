package natsbroker

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
)

// AcknowledgedByOthers is for a consumer that is about to read its stream from the beginning.
// For each other consumer of its subjects, it returns the first n and the last n acknowledged
// messages, the oldest first. After yekbar import, a worker finds with them that the imported
// inbox was pruned. For a consumer with another position, the map is empty.
func (s *Source) AcknowledgedByOthers(ctx context.Context, n int) (map[string][]*yekbar.Message, error) {
	now, err := s.refresh(ctx)
	if err != nil {
		return nil, err
	}

	samples := map[string][]*yekbar.Message{}
	own := now.consumer.Config
	if own.DeliverPolicy != jetstream.DeliverAllPolicy || hasAcknowledged(now) {
		return samples, nil
	}

	stream, err := s.js.Stream(ctx, s.config.Stream)
	if err != nil {
		return nil, problem(s.js, err, "stream %q", s.config.Stream)
	}

	var others []*jetstream.ConsumerInfo
	list := stream.ListConsumers(ctx)
	for other := range list.Info() {
		if other.AckFloor.Consumer > 0 && other.Name != s.config.Durable {
			others = append(others, other)
		}
	}
	if err := list.Err(); err != nil {
		return nil, problem(s.js, err, "the consumers of the stream %q", s.config.Stream)
	}

	for _, other := range others {
		shared := jetstream.ConsumerConfig{FilterSubjects: sharedFilters(own, other.Config)}
		if len(shared.FilterSubjects) == 0 {
			continue
		}

		samples[other.Name], err = s.bothEnds(ctx, stream, shared, other.AckFloor.Stream, n)
		if err != nil {
			return nil, err
		}
	}
	return samples, nil
}

// sharedFilters returns those filters of two consumers whose messages both of them get.
func sharedFilters(a, b jetstream.ConsumerConfig) []string {
	all := slices.Concat(filtersOf(a), filtersOf(b))
	return slices.DeleteFunc(all, func(filter string) bool { return !delivers(a, filter) || !delivers(b, filter) })
}

// hasAcknowledged reports whether a consumer that began with its stream has acknowledged a message.
// A reset erases its count, but not its position.
func hasAcknowledged(now snapshot) bool {
	floor := now.consumer.AckFloor
	isPinned := now.consumer.Config.PriorityPolicy == jetstream.PriorityPolicyPinned
	return floor.Consumer > 0 || (isPinned && floor.Stream >= max(now.stream.State.FirstSeq, 1))
}

// bothEnds returns the first n and the last n messages up to a sequence.
func (s *Source) bothEnds(ctx context.Context, stream jetstream.Stream, c jetstream.ConsumerConfig, upTo uint64, n int) ([]*yekbar.Message, error) {
	// Read forward from the start. If that finds nothing, reached stays at upTo, and the second
	// loop reads nothing either.
	var first []*yekbar.Message
	reached := upTo
	read := 0
	for raw, err := range messagesFrom(ctx, stream, c, 1) {
		if err != nil {
			return nil, problem(s.js, err, "the first messages of the stream %q", s.config.Stream)
		}
		if raw.Sequence > upTo || read == n {
			break
		}

		reached = raw.Sequence
		read++
		if m, err := s.config.decode(&nats.Msg{Subject: raw.Subject, Header: raw.Header, Data: raw.Data}); err == nil {
			first = append(first, m)
		}
	}

	// Read backward from the end, without reading a message twice.
	var last []*yekbar.Message
	tries := n * gapFactor
	for seq := upTo; seq > reached && len(last) < n && tries > 0; seq-- {
		tries--
		raw, err := s.storedMessage(ctx, stream, seq)
		if err != nil {
			return nil, err
		}
		if m := s.decodeStored(ctx, c, raw); m != nil {
			last = append(last, m)
		}
	}

	slices.Reverse(last)
	return append(first, last...), nil
}
