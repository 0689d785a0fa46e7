package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Positioner = (*Source)(nil)

// gapFactor limits how many sequences Acknowledged looks at: this many for each message
// that it may yield. A sequence may be deleted, or have another subject.
const gapFactor = 10

// Positions implements broker.Positioner. The stream is one partition, and its position
// is the sequence after the consumer's acknowledgement floor: everything before it is
// acknowledged. A second entry has the stream's creation time, because a stream that was
// deleted and created again starts at sequence 1.
func (s *Source) Positions(ctx context.Context) (map[string]string, error) {
	now, err := s.refresh(ctx)
	if err != nil {
		return nil, err
	}
	return s.positionsAt(firstUnacknowledged(now.consumer), now), nil
}

func (s *Source) positionsAt(seq uint64, now snapshot) map[string]string {
	at := map[string]string{s.config.Stream: strconv.FormatUint(seq, 10)}
	if !now.streamUnknown() {
		at[createdKey(s.config.Stream)] = now.created()
	}
	return at
}

func firstUnacknowledged(c *jetstream.ConsumerInfo) uint64 {
	// Older servers report a floor of 0 until the first acknowledgement, wherever the consumer starts.
	first := max(c.AckFloor.Stream+1, c.Config.OptStartSeq)
	if c.Delivered.Consumer == 0 {
		first = max(first, c.Delivered.Stream+1)
	}
	return first
}

// createdKey names the entry of a stream's creation time among its positions. No
// stream can have such a name. Earlier releases wrote only the stream's own entry, and
// ignore this one.
func createdKey(stream string) string { return stream + " created" }

func (s snapshot) created() string { return s.stream.Created.UTC().Format(time.RFC3339Nano) }

// position returns the sequence that positions has for the stream. It is 0 if the stream has begun
// empty since then: all its messages come after the old position.
func (s *Source) position(ctx context.Context, positions map[string]string, now snapshot) (uint64, error) {
	created := positions[createdKey(s.config.Stream)]
	if now.replaces(created) {
		return 0, nil
	}

	seq, err := parsePosition(positions[s.config.Stream])
	sameStream := created == "" || now.streamUnknown() || created == now.created()
	if err != nil || sameStream {
		return seq, err
	}
	return s.positionInCopy(ctx, seq, now)
}

// Acknowledged implements broker.Positioner. It leaves out messages that the stream no
// longer has, those that can't be decoded, and those of the consumer of SourceConfig.StartAfter.
// If from has no position, it also leaves out those before the consumer's own start.
// If the user may not read the stream, the error is errors.ErrUnsupported.
func (s *Source) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		now, err := s.refresh(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		if now.streamUnknown() {
			yield(nil, s.mayNotRead())
			return
		}

		earlier := lastViolation(s.nc)
		err = s.listAcknowledged(ctx, now, from, limit, func(m *yekbar.Message) bool { return yield(m, nil) })
		switch {
		case wasForbidden(s.nc, earlier, err):
			yield(nil, s.mayNotRead())
		case err != nil:
			yield(nil, err)
		}
	}
}

// listAcknowledged passes the messages of Acknowledged to found, until that returns false.
func (s *Source) listAcknowledged(ctx context.Context, now snapshot, from map[string]string, limit int, found func(*yekbar.Message) bool) error {
	c := now.consumer
	first, err := s.position(ctx, from, now)
	if err != nil {
		return err
	}
	first = max(first, now.stream.State.FirstSeq, startOf(c.Config), 1)

	stream, err := s.js.Stream(ctx, s.config.Stream)
	if err != nil {
		return problem(s.js, err, "stream %q", s.config.Stream)
	}

	last, err := s.lastAcknowledged(ctx, stream, now)
	if err != nil {
		return err
	}

	// If a consumer was replaced by one that begins after the position, the messages in between
	// are a real gap. But one that gets the last message of each subject skips many as it goes.
	mayHaveSkipped := from[s.config.Stream] == "" || c.Config.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy

	tries := limit * gapFactor
	for seq := last; seq >= first && limit > 0 && tries > 0; seq-- {
		tries--
		raw, err := s.storedMessage(ctx, stream, seq)
		if err != nil {
			return err
		}
		if raw != nil && mayHaveSkipped && beforeOwnStart(c, raw) {
			return nil
		}

		m := s.decodeStored(ctx, c.Config, raw)
		if m == nil {
			continue
		}
		limit--
		if !found(m) {
			return nil
		}
	}
	return nil
}

// storedMessage returns the message at a sequence, or nil if the stream has none there.
func (s *Source) storedMessage(ctx context.Context, stream jetstream.Stream, seq uint64) (raw *jetstream.RawStreamMsg, err error) {
	ctx, cancel := withPatience(ctx, s.nc, callTimeout)
	defer cancel()
	raw, err = stream.GetMsg(ctx, seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		err = nil
	}
	return raw, problem(s.js, err, "message %d of the stream %q", seq, s.config.Stream)
}

// decodeStored decodes a result of storedMessage. It returns nil if the consumer doesn't get the
// message, or if the message is too old.
func (s *Source) decodeStored(ctx context.Context, c jetstream.ConsumerConfig, raw *jetstream.RawStreamMsg) *yekbar.Message {
	if raw == nil || !delivers(c, raw.Subject) || broker.BeforeWatermark(ctx, raw.Time) {
		return nil
	}
	m, err := s.config.decode(&nats.Msg{Subject: raw.Subject, Header: raw.Header, Data: raw.Data})
	if err != nil {
		return nil // the worker declared it dead, because it can't be decoded
	}
	return m
}

// Rewind implements broker.Positioner. It deletes the consumer and creates it again with
// the same configuration and another start. A stream that deletes acknowledged messages
// (retention work queue or interest) can't go back: Rewind returns an error. If the
// stream was created again after the positions were saved, the consumer gets all of it, unless
// it is a mirror or was restored from a backup.
// It refuses to go back to the messages of the consumer of SourceConfig.StartAfter.
// [OpenToRewind] completes a Rewind that was interrupted.
func (s *Source) Rewind(ctx context.Context, positions map[string]string) error {
	_, hasSequence := positions[s.config.Stream]
	_, hasCreated := positions[createdKey(s.config.Stream)]
	if !hasSequence && !hasCreated {
		return fmt.Errorf("yekbar/broker/natsbroker: the positions have none of the stream %q: there is nothing to rewind to", s.config.Stream)
	}

	now, err := readSnapshot(ctx, s.js, s.config)
	if err != nil {
		return err
	}
	seq, err := s.position(ctx, positions, now)
	if err != nil {
		return err
	}
	if r := now.stream.Config.Retention; r != jetstream.LimitsPolicy {
		return fmt.Errorf("yekbar/broker/natsbroker: the stream %q has the retention policy %v, which deletes acknowledged messages: there is nothing to rewind to", s.config.Stream, r)
	}

	c := now.consumer.Config
	seq = max(seq, 1)
	if start := startOf(c); seq < start {
		return fmt.Errorf("yekbar/broker/natsbroker: the old consumer %q has handled the messages before sequence %d, so they may have no claims and would take effect again: go back to %s=%[2]d at most. If the database has lost that work too, delete %[4]q, %[5]s",
			c.Metadata[metaOld], start, s.config.Stream, s.config.Durable, s.config.startByHand(seq))
	}

	return s.replaceConsumer(ctx, startingAt(c, seq))
}

// startingAt returns the configuration of a consumer that replaces c, and begins at a sequence.
func startingAt(c jetstream.ConsumerConfig, first uint64) jetstream.ConsumerConfig {
	c.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
	c.OptStartSeq = first
	c.OptStartTime = nil

	metadata := map[string]string{metaRewound: "true"}
	maps.Copy(metadata, c.Metadata)
	c.Metadata = metadata
	return c
}

// replaceConsumer deletes the consumer, and creates it again. If another process is faster, the
// error may be jetstream.ErrConsumerExists.
func (s *Source) replaceConsumer(ctx context.Context, c jetstream.ConsumerConfig) error {
	// If the process is killed between deleting and creating, the spare has the configuration.
	hasSpare := createSpare(ctx, s.js, s.config, c)

	deleting, cancel := withPatience(ctx, s.nc, callTimeout)
	defer cancel()
	if err := s.js.DeleteConsumer(deleting, s.config.Stream, s.config.Durable); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return problem(s.js, err, "consumer %q of the stream %q can't be deleted", s.config.Durable, s.config.Stream)
	}
	if _, err := s.js.CreateConsumer(ctx, s.config.Stream, c); err != nil {
		return problem(s.js, err, "consumer %q of the stream %q was deleted, and can't be created again; create it with the start sequence %d, because EnsureConsumer would create one that delivers all of the stream",
			s.config.Durable, s.config.Stream, c.OptStartSeq)
	}
	if hasSpare {
		deleteSpare(ctx, s.js, s.config)
	}
	return nil
}

func parsePosition(p string) (uint64, error) {
	if p == "" {
		return 0, nil
	}
	seq, err := strconv.ParseUint(p, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("yekbar/broker/natsbroker: %q is not a position: use a sequence of the stream", p)
	}
	return seq, nil
}
