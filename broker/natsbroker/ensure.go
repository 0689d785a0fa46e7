package natsbroker

import (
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
	s, err := js.Stream(ctx, c.Name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		s, err = js.CreateStream(ctx, c)
	}
	if err != nil {
		return problem(js, err, "stream %q can't be created", c.Name)
	}
	have := s.CachedInfo().Config.Subjects
	for _, subject := range c.Subjects {
		if !slices.ContainsFunc(have, func(h string) bool { return covers(h, subject) }) {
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
	switch {
	case err == nil:
		return false, c.compare(existing.CachedInfo().Config)
	case !errors.Is(err, jetstream.ErrConsumerNotFound) && !errors.Is(err, jetstream.ErrConsumerDoesNotExist):
		return false, problem(js, err, "consumer %q of the stream %q", c.Durable, c.Stream)
	}
	wait, deliver := c.AckWait, c.MaxDeliver
	if wait == 0 {
		wait = defaultAckWait
	}
	if deliver == 0 {
		deliver = -1
	}
	// For an existing consumer, compare looks at the same settings.
	config := jetstream.ConsumerConfig{
		Durable:        c.Durable,
		AckPolicy:      jetstream.AckExplicitPolicy,
		AckWait:        wait,
		MaxDeliver:     deliver,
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

// compare returns an error if an existing consumer lacks a subject of c, and logs other
// differences.
func (c SourceConfig) compare(have jetstream.ConsumerConfig) error {
	filters, wanted := filtersOf(have), c.Subjects
	if len(wanted) == 0 { // any subjects will do
		wanted = filters
	}
	edit := fmt.Sprintf("nats consumer edit %s %s", c.Stream, c.Durable)
	for _, subject := range wanted {
		if !delivers(have, subject) {
			return fmt.Errorf("yekbar/broker/natsbroker: the consumer %q of the stream %q exists for the subjects %q, and does not deliver %q: add the subject (%s --filter '%s'). The consumer doesn't go back for its earlier messages",
				c.Durable, c.Stream, filters, subject, edit, strings.Join(widened(filters, subject), "' --filter '"))
		}
	}
	differs := func(setting string, has, wants any, flag string) {
		c.Logger.Warn("the existing consumer differs from SourceConfig; it is not changed",
			"stream", c.Stream, "consumer", c.Durable, "setting", setting, "has", has, "config", wants, "change", edit+" "+flag)
	}
	if slices.ContainsFunc(filters, func(f string) bool { return !delivers(jetstream.ConsumerConfig{FilterSubjects: wanted}, f) }) {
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
	c := s.config
	stream, err := s.js.Stream(ctx, c.Stream)
	if err == nil && stream.CachedInfo().Config.Retention == jetstream.InterestPolicy {
		return nil
	}
	var consumer jetstream.Consumer
	if err == nil {
		consumer, err = stream.Consumer(ctx, c.Durable)
	}
	if err == nil {
		if i := consumer.CachedInfo(); i.Delivered.Consumer > 0 || i.NumWaiting > 0 {
			return nil
		}
		err = stream.DeleteConsumer(ctx, c.Durable)
	}
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil // another worker has withdrawn it
	}
	return problem(s.js, err, "the unused consumer %q of the stream %q can't be deleted", c.Durable, c.Stream)
}
