package natsbroker

import (
	"context"
	"errors"
	"iter"

	"github.com/nats-io/nats.go/jetstream"
)

// messagesFrom yields the stored messages with a consumer's subjects, from a sequence on. It
// doesn't change the consumer.
func messagesFrom(ctx context.Context, stream jetstream.Stream, c jetstream.ConsumerConfig, from uint64) iter.Seq2[*jetstream.RawStreamMsg, error] {
	return func(yield func(*jetstream.RawStreamMsg, error) bool) {
		for seq := from; ; {
			m, err := nextMessage(ctx, stream, c, seq)
			if m == nil && err == nil {
				return
			}
			if !yield(m, err) || err != nil {
				return
			}
			seq = m.Sequence + 1
		}
	}
}

// nextMessage returns nil at the stream's end.
func nextMessage(ctx context.Context, stream jetstream.Stream, c jetstream.ConsumerConfig, from uint64) (next *jetstream.RawStreamMsg, _ error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, filter := range filtersOf(c) {
		switch m, err := stream.GetMsg(ctx, from, jetstream.WithGetMsgSubject(filter)); {
		case errors.Is(err, jetstream.ErrMsgNotFound):
		case err != nil:
			return nil, err
		case next == nil || m.Sequence < next.Sequence:
			next = m
		}
	}
	return next, nil
}
