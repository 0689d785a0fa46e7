package natsbroker

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Examined = (*Source)(nil)

// Risks implements broker.Examined. It looks for settings of the consumer and the stream
// that drop messages before they are acknowledged. It does not ask the server: the source
// has read the settings when it was opened, and reads them again while it receives. If the
// user may not read those of the stream, Risks returns the consumer's risks and an error.
func (s *Source) Risks(context.Context) ([]broker.Risk, error) {
	s.monitor.mu.Lock()
	now := s.monitor.last
	s.monitor.mu.Unlock()

	stream := now.stream.Config
	consumer := now.consumer.Config
	name := s.config.Stream
	durable := s.config.Durable

	var risks []broker.Risk
	add := func(mend, text string, args ...any) {
		risks = append(risks, broker.Risk{Text: fmt.Sprintf(text, args...), Mend: mend})
	}

	if consumer.MaxDeliver > 0 {
		add(fmt.Sprintf("nats consumer edit %s %s --max-deliver=-1", name, durable),
			"the consumer %q gives a message up after %d deliveries (max_deliver), and each crash, restart or lost lease counts. "+
				"A message is lost if they are used up before a worker has stored it, for example while the database is down", durable, consumer.MaxDeliver)
	}
	if s.monitor.unencoded.Load() {
		add("set verbatim=true, with a time after the rollout as verbatim_from", "a sender doesn't percent-encode its IDs, so two of them may be read as the same one")
	}
	for _, subject := range s.config.Subjects {
		if !delivers(consumer, subject) {
			add("add the subject to the consumer's filters, or remove it from the option subjects",
				"the consumer %q doesn't deliver the subject %q, which this source was opened for", durable, subject)
		}
	}

	// The remaining risks depend on the stream's settings.
	if now.streamUnknown() {
		return risks, fmt.Errorf("yekbar/broker/natsbroker: the settings of the stream %q can't be read: allow the user to publish to $JS.API.STREAM.INFO.%[1]s", name)
	}
	if stream.Retention == jetstream.InterestPolicy && consumer.InactiveThreshold > 0 {
		add("remove inactive_threshold from the stream's consumer_limits, and from the consumer",
			"the server deletes the consumer %q when no worker has run for %v (inactive_threshold). The stream has interest retention, so its messages are deleted too",
			durable, consumer.InactiveThreshold)
	}

	// With limits retention the oldest messages are usually acknowledged, and a limit is
	// the normal way to remove them.
	keepsOnlyUnacknowledged := stream.Retention != jetstream.LimitsPolicy
	limited := stream.MaxMsgs > 0 || stream.MaxBytes > 0
	if keepsOnlyUnacknowledged && limited && stream.Discard == jetstream.DiscardOld {
		add(fmt.Sprintf("nats stream edit %s --discard=new: then publishing waits for room", name),
			"when the stream %q is full (max_msgs, max_bytes), it deletes its oldest messages, which are not acknowledged yet", name)
	}
	if keepsOnlyUnacknowledged && stream.MaxMsgsPerSubject > 0 && !stream.DiscardNewPerSubject {
		add("remove max_msgs_per_subject, or set discard to new together with discard_new_per_subject",
			"when a subject of the stream %q is full (max_msgs_per_subject), it deletes its oldest messages, which are not acknowledged yet", name)
	}

	if stream.Storage == jetstream.MemoryStorage {
		add("storage can't be changed. Stop the publishers, wait until all consumers have finished, delete the stream, and create it with file storage", "the stream %q is only in memory: its messages are lost when all servers that have it stop", name)
	}
	return append(risks, weakerStream(stream, s.wantedStream)...), nil
}

// weakerStream returns a risk for each setting by which an existing stream keeps its messages
// less safely than a URL asks for.
func weakerStream(have, want jetstream.StreamConfig) (risks []broker.Risk) {
	const unchanged = ", or correct the URL: ensure=true changes no existing stream"
	if max(have.Replicas, 1) < want.Replicas {
		risks = append(risks, broker.Risk{
			Text: fmt.Sprintf("the URL says stream_replicas=%d, but the stream %q exists with %d", want.Replicas, have.Name, have.Replicas),
			Mend: "raise the stream's num_replicas" + unchanged,
		})
	}
	if have.MaxAge > 0 && have.MaxAge < want.MaxAge {
		risks = append(risks, broker.Risk{
			Text: fmt.Sprintf("the URL says stream_max_age=%v, but the stream %q deletes messages after %v, also unread ones", want.MaxAge, have.Name, have.MaxAge),
			Mend: "raise the stream's max_age" + unchanged,
		})
	}
	return risks
}
