package natsbroker

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// checkRepeats looks at the messages that the server dropped as repeats. If the original is still
// in its stream, the repeat counts as confirmed. But a purge or a limit may have deleted the
// original before any consumer got it. checkRepeats returns the indexes of the repeats of deleted
// originals, which must be sent again without their IDs.
func (p *Publisher) checkRepeats(ctx context.Context, call *publishCall) (again []int) {
	streams := map[string]jetstream.Stream{}
	for i, err := range call.errs {
		var repeat repeatError
		if !errors.As(err, &repeat) {
			continue
		}

		stream, known := streams[repeat.stream]
		if !known {
			asking, cancel := withPatience(ctx, p.nc, streamsTimeout)
			stream, _ = p.js.Stream(asking, repeat.stream) // if it fails, the repeat counts as confirmed
			cancel()
			streams[repeat.stream] = stream
		}

		if stream == nil || !p.wasDeleted(ctx, stream, repeat.sequence) {
			call.errs[i] = nil
			continue
		}

		// The error stays if the message is not sent again.
		call.errs[i] = errOriginalDeleted
		call.withoutID[i] = true
		again = append(again, i)
	}
	return again
}

var errOriginalDeleted = &mappedError{"the server dropped it as a repeat of a message that was deleted", []error{broker.ErrOutage}}

// wasDeleted reports whether a purge or a limit deleted a message. It returns false unless
// the stream has limits retention: other retentions delete acknowledged messages too.
func (p *Publisher) wasDeleted(ctx context.Context, stream jetstream.Stream, sequence uint64) bool {
	info := stream.CachedInfo()
	switch {
	case info.Config.Retention != jetstream.LimitsPolicy:
		return false
	case sequence < info.State.FirstSeq:
		return true
	case info.State.NumDeleted == 0:
		return false
	}

	// The stream has gaps, and the message may be in one of them.
	ctx, cancel := withPatience(ctx, p.nc, streamsTimeout)
	defer cancel()
	_, err := stream.GetMsg(ctx, sequence)
	return errors.Is(err, jetstream.ErrMsgNotFound)
}
