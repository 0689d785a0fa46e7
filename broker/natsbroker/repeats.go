package natsbroker

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// checkRepeats looks at the messages that the server dropped as repeats. If the
// original is still in its stream, the repeat counts as confirmed. If a purge or a limit
// deleted the original, perhaps before any consumer got it, checkRepeats returns the
// repeat, to be sent again without its ID.
func (p *Publisher) checkRepeats(ctx context.Context, call *publishCall) (again []int) {
	streams := map[string]jetstream.Stream{}
	for i, err := range call.errs {
		var repeat repeatError
		if !errors.As(err, &repeat) {
			continue
		}
		stream, known := streams[repeat.stream]
		if !known {
			ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
			stream, _ = p.js.Stream(ctx, repeat.stream) // if it fails, the repeat counts as confirmed
			cancel()
			streams[repeat.stream] = stream
		}
		call.errs[i] = nil
		if stream != nil && wasDeleted(ctx, stream, repeat.sequence) {
			call.errs[i], call.withoutID[i] = errOriginalDeleted, true
			again = append(again, i)
		}
	}
	return again
}

var errOriginalDeleted = &mappedError{"the server dropped it as a repeat of a message that was deleted", []error{broker.ErrOutage}}

// wasDeleted reports whether a purge or a limit deleted a message. It returns false unless
// the stream has limits retention: other retentions delete acknowledged messages too.
func wasDeleted(ctx context.Context, stream jetstream.Stream, sequence uint64) bool {
	info := stream.CachedInfo()
	switch {
	case info.Config.Retention != jetstream.LimitsPolicy:
		return false
	case sequence < info.State.FirstSeq:
		return true
	case info.State.NumDeleted == 0:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	_, err := stream.GetMsg(ctx, sequence)
	return errors.Is(err, jetstream.ErrMsgNotFound)
}
