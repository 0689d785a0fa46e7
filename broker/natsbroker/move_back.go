package natsbroker

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// keeperLasts is how long a stream with interest retention keeps the waiting messages, if a process
// is killed in the middle of moveBack.
const keeperLasts = 24 * time.Hour

// moveBack replaces the consumer by one that begins at a sequence. Older servers have no other way.
// Several processes may do that at the same time, which only repeats messages.
func (s *Source) moveBack(ctx context.Context, now snapshot, first uint64) error {
	// Once the consumer is deleted, it must be created again.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 4*callTimeout)
	defer cancel()

	earlier := lastViolation(s.nc)
	err := s.recreate(ctx, now, first)
	switch {
	case err == nil, errors.Is(err, jetstream.ErrConsumerExists):
		s.config.Logger.Info("the consumer was moved back, so that it skips no new message", "stream", s.config.Stream, "consumer", s.config.Durable, "to", first)
		return nil
	case meaningOf(err) == outage && !wasForbidden(s.nc, earlier, err):
		return problem(s.js, err, "consumer %q of the stream %q can't be moved back", s.config.Durable, s.config.Stream)
	}
	return &mappedError{text: s.config.unsuitable("would skip new messages, because the server has lost the end of the stream. This process can't move it back (%v): "+
		"start the service once with a user who may delete and create consumers of the stream", err).Error()}
}

// recreate does the work of moveBack.
func (s *Source) recreate(ctx context.Context, now snapshot, first uint64) error {
	// A work queue allows no other start, and needs none: it has no acknowledged messages.
	retention := now.stream.Config.Retention
	config := now.consumer.Config
	if retention != jetstream.WorkQueuePolicy {
		config = startingAt(config, first)
	}

	// The server refuses this request, or changes nothing. But it answers only a user who may create
	// the consumer.
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := s.js.CreateConsumer(asking, s.config.Stream, config); err != nil && !errors.Is(err, jetstream.ErrConsumerExists) {
		return err
	}
	if retention != jetstream.InterestPolicy {
		return s.replaceConsumer(ctx, config)
	}

	// Such a stream deletes the messages that no consumer waits for. The spare of replaceConsumer
	// isn't enough, because another process may delete it.
	keeper := config
	keeper.Durable = s.config.Durable + "-yekbar-" + rand.Text()
	keeper.Name = keeper.Durable
	keeper.InactiveThreshold = keeperLasts
	if _, err := s.js.CreateConsumer(ctx, s.config.Stream, keeper); err != nil {
		return err
	}
	err := s.replaceConsumer(ctx, config)
	if err == nil || errors.Is(err, jetstream.ErrConsumerExists) {
		_ = s.js.DeleteConsumer(ctx, s.config.Stream, keeper.Name) // otherwise it expires
	}
	return err
}

// awaitReplacement reports whether a consumer that err calls missing exists again. After a lost end,
// another process may have been in the middle of moveBack.
func (s *Source) awaitReplacement(ctx context.Context, err error) bool {
	if !errors.Is(err, jetstream.ErrConsumerNotFound) || !s.end.checkedWithin(time.Minute) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for pause(ctx, askAgainAfter) {
		if _, err := s.refresh(ctx); err == nil {
			return true
		}
	}
	return false
}
