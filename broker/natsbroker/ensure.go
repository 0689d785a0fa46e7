package natsbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// EnsureStream creates the stream unless one with its name exists. It does not change
// an existing stream, and returns an error if that lacks a subject of c.
func EnsureStream(ctx context.Context, js jetstream.JetStream, c jetstream.StreamConfig) error {
	stream, err := js.Stream(ctx, c.Name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		stream, err = js.CreateStream(ctx, c)
	}
	if err != nil {
		return problem(js, err, "stream %q can't be created", c.Name)
	}

	have := stream.CachedInfo().Config.Subjects
	for _, subject := range c.Subjects {
		if !anyCovers(have, subject) {
			return fmt.Errorf("yekbar/broker/natsbroker: the stream %q exists with the subjects %q, but without %q: add the subject (nats stream edit %[1]s --subjects '%[4]s')",
				c.Name, have, subject, strings.Join(widened(have, subject), ","))
		}
	}
	return nil
}

// widened adds a subject to others. It leaves out those that the subject covers, because the
// server refuses an overlap.
func widened(subjects []string, subject string) []string {
	others := slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { return covers(subject, s) })
	return append(others, subject)
}

// EnsureConsumer creates the durable pull consumer that c describes, unless one with its
// name exists. It does not change an existing consumer. If that does not deliver all
// subjects of c, it returns an error, because their messages would never arrive. It logs
// other differences. NewSource checks the settings that it depends on.
func EnsureConsumer(ctx context.Context, js jetstream.JetStream, c SourceConfig) error {
	_, err := ensureConsumer(ctx, js, c)
	return err
}

// ensureConsumer also reports whether it created the consumer.
func ensureConsumer(ctx context.Context, js jetstream.JetStream, c SourceConfig) (created bool, err error) {
	if err := c.Validate(); err != nil {
		return false, err
	}
	c = c.withDefaults()

	existing, err := js.Consumer(ctx, c.Stream, c.Durable)
	if err == nil {
		return false, c.compare(existing.CachedInfo().Config)
	}
	missing := errors.Is(err, jetstream.ErrConsumerNotFound) || errors.Is(err, jetstream.ErrConsumerDoesNotExist)
	if !missing {
		return false, problem(js, err, "consumer %q of the stream %q", c.Durable, c.Stream)
	}

	// For an existing consumer, compare looks at the same settings.
	config := jetstream.ConsumerConfig{
		Durable:        c.Durable,
		AckPolicy:      jetstream.AckExplicitPolicy,
		AckWait:        cmp.Or(c.AckWait, defaultAckWait),
		MaxDeliver:     cmp.Or(c.MaxDeliver, -1), // -1: no limit
		MaxAckPending:  c.MaxAckPending,
		FilterSubjects: c.Subjects,
	}
	if c.SingleActive {
		if err := c.setPinned(ctx, js, &config); err != nil {
			return false, err
		}
	}
	if c.StartAfter != "" {
		if err := c.setStart(ctx, js, &config); err != nil {
			return false, err
		}
	}

	_, err = js.CreateConsumer(ctx, c.Stream, config)
	return err == nil, problem(js, err, "consumer %q of the stream %q can't be created", c.Durable, c.Stream)
}

// checkSubjects returns an error if an existing consumer lacks a subject of c. A source must not
// start then, because the consumer would pass that subject's messages, and never go back.
func (c SourceConfig) checkSubjects(have jetstream.ConsumerConfig) error {
	filters := filtersOf(have)
	for _, subject := range c.Subjects {
		if !delivers(have, subject) {
			return c.unsuitable("exists for the subjects %q, and does not deliver %q: add the subject (nats consumer edit %s %s --filter '%s'). The consumer doesn't go back for its earlier messages",
				filters, subject, c.Stream, c.Durable, strings.Join(widened(filters, subject), "' --filter '"))
		}
	}
	return nil
}

// compare returns an error if an existing consumer lacks a subject of c, and logs other
// differences.
func (c SourceConfig) compare(have jetstream.ConsumerConfig) error {
	if err := c.checkSubjects(have); err != nil {
		return err
	}
	edit := fmt.Sprintf("nats consumer edit %s %s", c.Stream, c.Durable)

	// If the configuration names no subjects, any subjects will do.
	filters := filtersOf(have)
	wanted := c.Subjects
	if len(wanted) == 0 {
		wanted = filters
	}

	differs := func(setting string, has, wants any, flag string) {
		c.Logger.Warn("the existing consumer differs from SourceConfig; it is not changed",
			"stream", c.Stream, "consumer", c.Durable, "setting", setting, "has", has, "config", wants, "change", edit+" "+flag)
	}
	deliversMore := slices.ContainsFunc(filters, func(filter string) bool { return !anyCovers(wanted, filter) })
	if deliversMore {
		differs("subjects", filters, wanted, "--filter '"+strings.Join(wanted, "' --filter '")+"'")
	}
	if c.AckWait > 0 && c.AckWait != have.AckWait {
		differs("AckWait", have.AckWait, c.AckWait, "--wait "+c.AckWait.String())
	}
	if c.MaxDeliver != 0 && max(c.MaxDeliver, -1) != have.MaxDeliver {
		differs("MaxDeliver", have.MaxDeliver, c.MaxDeliver, fmt.Sprintf("--max-deliver=%d", c.MaxDeliver))
	}
	if c.MaxAckPending > 0 && c.MaxAckPending != have.MaxAckPending {
		differs("MaxAckPending", have.MaxAckPending, c.MaxAckPending, fmt.Sprintf("--max-pending %d", c.MaxAckPending))
	}
	return nil
}

// Withdraw implements [broker.Withdrawer]. It deletes the durable consumer if OpenSource
// has just created it and nobody uses it. On a stream with work-queue retention, an
// unused consumer would keep others from being created. On a stream with interest
// retention the consumer stays: the messages that are kept for it would be lost.
func (s *Source) Withdraw(ctx context.Context) error {
	if !s.createdConsumer {
		return nil
	}

	err := s.deleteIfUnused(ctx)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil // another worker has withdrawn it
	}
	return problem(s.js, err, "the unused consumer %q of the stream %q can't be deleted", s.config.Durable, s.config.Stream)
}

// deleteIfUnused deletes the consumer, unless it is used or its stream has interest retention.
func (s *Source) deleteIfUnused(ctx context.Context) error {
	stream, err := s.js.Stream(ctx, s.config.Stream)
	if err != nil {
		return err
	}
	if stream.CachedInfo().Config.Retention == jetstream.InterestPolicy {
		return nil
	}

	consumer, err := stream.Consumer(ctx, s.config.Durable)
	if err != nil {
		return err
	}
	info := consumer.CachedInfo()
	isUsed := info.Delivered.Consumer > 0 || info.NumWaiting > 0
	if isUsed {
		return nil
	}

	return stream.DeleteConsumer(ctx, s.config.Durable)
}
