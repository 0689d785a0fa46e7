package natsbroker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

const (
	// streamCacheTime is how long a publisher relies on its cached facts about a stream.
	streamCacheTime = 10 * time.Second
	// streamsTimeout limits the wait for the server's answer about a stream. A user
	// without the right to ask gets no answer.
	streamsTimeout = 2 * time.Second
	// streamsRetryAfter is how long the publisher of such a user then does not ask again.
	streamsRetryAfter = 10 * time.Minute
)

// A streamCache has the streams that a publisher's messages go to. They are needed because
// a confirmation is not enough: a stream with interest retention also confirms messages
// that it does not store because no consumer gets them.
type streamCache struct {
	mu           sync.Mutex
	byName       map[string]*knownStream
	unansweredAt time.Time // when the server last left a question unanswered
}

type knownStream struct {
	config jetstream.StreamConfig
	// consumed are the subjects that its consumers get. They are read only for a stream
	// with interest retention.
	consumed []string
	readAt   time.Time
}

// checkStreams returns an error for each message that its stream would confirm without
// storing it.
func (p *Publisher) checkStreams(ctx context.Context, ms []*yekbar.Message) []error {
	errs := make([]error, len(ms))
	p.streams.mu.Lock()
	defer p.streams.mu.Unlock()

	byTopic := map[string]error{}
	for i, m := range ms {
		if m == nil || !isLiteral(m.Topic) {
			continue // sending it returns the error
		}

		err, seen := byTopic[m.Topic]
		if !seen {
			if stream := p.cachedStream(ctx, m.Topic); stream != nil {
				err = stream.checkStores(m.Topic)
			}
			byTopic[m.Topic] = err
		}
		errs[i] = err
	}
	return errs
}

// checkStores returns an error if the stream confirms messages of a topic without storing them,
// or never confirms any.
func (s *knownStream) checkStores(topic string) error {
	switch {
	case s.config.NoAck:
		return fmt.Errorf("the stream %q does not confirm messages (no_ack), so that it is unknown whether it stored them: switch its acknowledgements on", s.config.Name)
	case s.config.Retention != jetstream.InterestPolicy:
		return nil
	case s.config.SubjectTransform != nil:
		return nil // its consumers filter by another subject than the topic
	case anyCovers(s.consumed, topic):
		return nil
	}
	return fmt.Errorf("%w: the stream %q stores messages only for its consumers (retention interest), and none of them gets this subject: create the consumer first, or use another retention",
		broker.ErrUnroutable, s.config.Name)
}

// cachedStream returns the stream of a subject, or nil if it can't be found. It asks the
// server if the cache is too old. p.streams.mu is held.
func (p *Publisher) cachedStream(ctx context.Context, topic string) *knownStream {
	var known *knownStream
	for _, stream := range p.streams.byName {
		if anyCovers(stream.config.Subjects, topic) {
			known = stream
		}
	}

	// A refusal is checked again each time, because the consumer may have been created since.
	isUsable := known != nil && time.Since(known.readAt) < streamCacheTime && known.checkStores(topic) == nil
	mayNotAsk := time.Since(p.streams.unansweredAt) < streamsRetryAfter
	if isUsable || mayNotAsk {
		return known
	}

	asking, cancel := withPatience(ctx, p.nc, streamsTimeout)
	defer cancel()
	stream, err := p.readStream(asking, topic)
	if err != nil {
		// If a connected server has never answered such a question, the user probably lacks the right.
		unanswered := asking.Err() != nil
		neverAnswered := unanswered && len(p.streams.byName) == 0
		if neverAnswered && p.nc.IsConnected() {
			p.streams.unansweredAt = time.Now()
		}

		if unanswered && known != nil {
			restoreAnswers(ctx, p.nc, apiPrefix(p.js)+"STREAM.INFO."+known.config.Name)
		}
		return known // publishing shows what is wrong
	}

	if p.streams.byName == nil {
		p.streams.byName = map[string]*knownStream{}
	}
	p.streams.byName[stream.config.Name] = stream
	return stream
}

func (p *Publisher) readStream(ctx context.Context, topic string) (*knownStream, error) {
	stream, err := p.findStream(ctx, topic)
	if err != nil {
		return nil, err
	}
	known := &knownStream{config: stream.CachedInfo().Config, readAt: time.Now()}
	if known.config.Retention != jetstream.InterestPolicy {
		return known, nil
	}

	consumers := stream.ListConsumers(ctx)
	for consumer := range consumers.Info() {
		known.consumed = append(known.consumed, filtersOf(consumer.Config)...)
	}
	return known, consumers.Err()
}

// findStream asks the server for the stream of a subject.
func (p *Publisher) findStream(ctx context.Context, topic string) (jetstream.Stream, error) {
	if p.config.Stream != "" {
		return p.js.Stream(ctx, p.config.Stream)
	}

	name, err := p.js.StreamNameBySubject(ctx, topic)
	if err != nil {
		return nil, err
	}
	return p.js.Stream(ctx, name)
}
