package natsbroker

import (
	"context"
	"errors"
	"iter"
	"time"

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

// firstStoredFrom returns the sequence after the messages that were stored before a time, or end if
// that is lower. It is a binary search.
func (s *Source) firstStoredFrom(ctx context.Context, stream jetstream.Stream, from time.Time, end uint64) (uint64, error) {
	state := stream.CachedInfo().State
	if state.LastTime.Before(from) {
		return end, nil
	}

	for begin := max(state.FirstSeq, 1); begin < end; {
		middle := begin + (end-begin)/2
		next, err := nextMessage(ctx, stream, jetstream.ConsumerConfig{}, middle)
		switch {
		case err != nil:
			return 0, problem(s.js, err, "message %d of the stream %q", middle, s.config.Stream)
		case next != nil && next.Time.Before(from):
			begin = middle + 1
		default:
			end = middle
		}
	}
	return end, nil
}
