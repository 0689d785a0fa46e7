package natsbroker

import (
	"context"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A Loss says that messages were removed from the stream before the consumer got them:
// by MaxMsgs, MaxBytes, MaxAge or another limit, or by a purge. Or it says that the server
// has lost the end of the stream, as in a power cut. Its numbers are then estimates, and the
// consumer may have got some of the messages before.
type Loss struct {
	Stream, Consumer string
	// From and To limit the sequences of the lost messages: at least From, below To.
	From, To uint64
	// Messages is how many messages were lost. It is a little too low if other messages
	// were redelivered in the same two seconds.
	Messages uint64
	// AtMost says that at most Messages are lost, and perhaps none. Some of them may
	// have had subjects that the consumer does not get: a removed message has no
	// subject any more.
	AtMost bool

	fromEnd bool // the server has lost the end of the stream
}

func (l Loss) String() string {
	if l.fromEnd {
		return fmt.Sprintf("%s/%s: the server has lost about %d messages from the end of the stream, between the sequences %d and %d; those that the consumer had not handled are lost",
			l.Stream, l.Consumer, l.Messages, l.From, l.To)
	}
	if l.AtMost {
		return fmt.Sprintf("%s/%s: %d messages between the sequences %d and %d were removed by a limit of the stream or a purge, while messages waited for the consumer; those that were for this consumer are lost",
			l.Stream, l.Consumer, l.Messages, l.From, l.To)
	}
	return fmt.Sprintf("%s/%s: %d messages between the sequences %d and %d were removed by a limit of the stream or a purge before the consumer got them; they are lost",
		l.Stream, l.Consumer, l.Messages, l.From, l.To)
}

// reportLoss logs lost messages, calls SourceConfig.OnLoss, and notes a certain loss for the
// database. purged is for wereReplaced.
func (s *Source) reportLoss(l Loss, now snapshot, purged bool) {
	if !l.AtMost && !wereReplaced(l.From, now, purged) {
		s.monitor.losses.Add(l.in(now))
	}

	log := s.config.Logger.Error
	what := "messages were removed from the stream before the consumer got them"
	if l.AtMost {
		log = s.config.Logger.Warn
		what = "messages may have been removed from the stream before the consumer got them"
	}
	log(what, "stream", l.Stream, "consumer", l.Consumer, "messages", l.Messages, "loss", l.String())

	if s.config.OnLoss != nil {
		adapter.Watch(s.config.Logger, "natsbroker.SourceConfig.OnLoss", func() { s.config.OnLoss(l) })
	}
}

// in describes the loss for the database.
func (l Loss) in(now snapshot) broker.Loss {
	lost := broker.Loss{
		Partition: l.Stream, Log: now.created(),
		From: strconv.FormatUint(l.From, 10), To: strconv.FormatUint(l.To, 10),
		Cause: "a limit of the stream or a purge has removed them",
	}
	if subtract(l.To, l.From) < l.Messages { // some were removed from the middle of the backlog
		lost.To = strconv.FormatUint(now.stream.State.LastSeq+1, 10)
	}
	if subtract(l.To, l.From) != l.Messages {
		lost.Cause = fmt.Sprintf("a limit of the stream or a purge has removed about %d of them", l.Messages)
	}
	return lost
}

// Missing returns the sequences, from a position on, that a rewind can't deliver again.
func (s *Source) Missing(ctx context.Context, from map[string]string) (missing []broker.Loss, err error) {
	if from[s.config.Stream] == "" {
		return nil, nil
	}
	now, err := readSnapshot(ctx, s.js, s.config)
	if err != nil || now.stream.Config.Retention != jetstream.LimitsPolicy {
		return nil, err
	}
	first, err := s.position(ctx, from, now)
	if err != nil {
		return nil, err
	}

	if created, known := from[createdKey(s.config.Stream)]; known && created != now.created() {
		missing = append(missing, broker.Loss{Partition: s.config.Stream, From: from[s.config.Stream], Cause: "the stream was created again", Uncertain: true})
	}

	first = max(first, 1)
	if oldest := now.stream.State.FirstSeq; first < oldest {
		l := Loss{Stream: s.config.Stream, From: first, To: oldest, Messages: oldest - first}.in(now)
		l.Uncertain = !takesWholeStream(now) || wereReplaced(first, now, false)
		missing = append(missing, l)
	}
	return missing, nil
}

// findLoss returns the loss between two snapshots; its Messages are 0 if nothing was
// lost. backlog says that messages were waiting for the consumer when the server sent a
// delivery in between. s.monitor.mu is held.
func (s *Source) findLoss(previous, now snapshot, backlog bool) Loss {
	delivered := now.consumer.Delivered
	keepsAcknowledged := now.stream.Config.Retention == jetstream.LimitsPolicy
	backlog = backlog || now.consumer.NumPending > 0

	// The consumer's next message is not before this sequence.
	next := max(delivered.Stream+1, now.stream.State.FirstSeq)
	if previous.consumer == nil {
		return s.findEarlierLoss(now, next, backlog)
	}

	// A reset passes acknowledged messages again. If they are gone, that is no loss.
	l := Loss{Stream: s.config.Stream, Consumer: s.config.Durable, To: next}
	l.From = max(previous.consumer.Delivered.Stream+1, previous.stream.State.FirstSeq)
	l.From = max(l.From, s.run.deliveredBefore.Load()+1)

	// A redelivery doesn't move the consumer forward, so only first deliveries count.
	deliveries := delivered.Consumer - previous.consumer.Delivered.Consumer
	redeliveries := s.monitor.redeliveries.take(previous.consumer.Delivered.Consumer, delivered.Consumer)
	deliveries = subtract(deliveries, redeliveries)

	// trimmed says that the stream has removed its oldest messages, up to and including l.From.
	oldest := max(now.stream.State.FirstSeq, now.laterFirstSeq)
	trimmed := oldest > l.From
	if trimmed {
		l.To = min(next, oldest)
	}
	limitHasTrimmed := keepsAcknowledged && trimmed

	// The consumer has passed all sequences from l.From up to next. Those that were not
	// delivered are missing: they were removed, or are not for this consumer.
	missing := subtract(next, l.From+deliveries)

	switch {
	case takesWholeStream(now):
		// A gap from before the first snapshot is no loss unless a limit made it: other
		// consumers had acknowledged the messages, or newer ones of their subjects had
		// replaced them.
		if l.From > s.monitor.startSeq || limitHasTrimmed {
			l.Messages = missing
		}

	case previous.consumer.NumPending > deliveries+now.consumer.NumPending:
		// Each message that was waiting was delivered, is still waiting, or is lost.
		l.Messages = previous.consumer.NumPending - deliveries - now.consumer.NumPending

	case limitHasTrimmed:
		// The removed messages may all have had subjects that the consumer does not get.
		// That is likely if no message was waiting for the consumer. But the server counts
		// a removed message at once, and a new one later. So in a burst that overruns the
		// whole stream, it can say with each delivery that none is waiting.
		l.AtMost = true
		overrun := oldest > previous.stream.State.LastSeq+1
		burst := overrun && deliveries > 1
		if backlog || burst {
			l.Messages = missing
			return l
		}

		// A delivery that says that messages were waiting may still be on its way.
		s.monitor.possibleLoss = possibleLoss{Loss: l, lastDelivery: delivered.Consumer}
		s.monitor.possibleLoss.Messages = missing
	}
	return l
}

// findEarlierLoss is findLoss for the first snapshot. It looks at the gap between the consumer's
// last delivery and next, the first sequence that the consumer can still get.
func (s *Source) findEarlierLoss(now snapshot, next uint64, backlog bool) Loss {
	keepsAcknowledged := now.stream.Config.Retention == jetstream.LimitsPolicy
	l := Loss{
		Stream:   s.config.Stream,
		Consumer: s.config.Durable,
		From:     now.consumer.Delivered.Stream + 1,
		To:       next,
		AtMost:   !takesWholeStream(now),
	}

	// A reset can put a consumer before messages that it has acknowledged. A stream that doesn't
	// keep acknowledged messages has removed them.
	wereAcknowledged := s.config.SingleActive && !keepsAcknowledged && !isNearLimit(now)
	if wereAcknowledged || gapBeforeConsumer(now) {
		return l
	}

	// If the consumer has a filter, the gap may have had only other subjects. It is reported only
	// if the consumer is behind, and a limit or a purge must have made the gap.
	mayHaveHitConsumer := backlog && keepsAcknowledged
	if !l.AtMost || mayHaveHitConsumer {
		l.Messages = next - l.From
	}
	return l
}

// gapBeforeConsumer reports whether the messages that are missing at the stream's beginning
// were probably removed before the consumer was created: the stream's oldest message is
// older than the consumer. The server may say that a consumer is at 0 until it is asked for
// messages, although the stream began later when the consumer was created.
func gapBeforeConsumer(now snapshot) bool {
	oldest := now.stream.State.FirstTime
	if now.stream.State.Msgs == 0 {
		oldest = now.stream.State.LastTime
	}
	return now.consumer.Delivered.Stream == 0 && oldest.Before(now.consumer.Created)
}

// subtract returns a-b, or 0 if b is larger.
func subtract(a, b uint64) uint64 { return a - min(a, b) }
