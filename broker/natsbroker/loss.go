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
// by MaxMsgs, MaxBytes, MaxAge or another limit, or by a purge.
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
}

func (l Loss) String() string {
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

	log, what := s.config.Logger.Error, "messages were removed from the stream before the consumer got them"
	if l.AtMost {
		log, what = s.config.Logger.Warn, "messages may have been removed from the stream before the consumer got them"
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
// delivery in between.
func (s *Source) findLoss(previous, now snapshot, backlog bool) Loss {
	state, delivered := now.stream.State, now.consumer.Delivered
	limits := now.stream.Config.Retention == jetstream.LimitsPolicy
	backlog = backlog || now.consumer.NumPending > 0
	next := max(delivered.Stream+1, state.FirstSeq) // the consumer's next message is not before this
	l := Loss{Stream: s.config.Stream, Consumer: s.config.Durable, To: next}
	if previous.consumer == nil {
		// This is the first snapshot. What is missing is the gap between the consumer's
		// last message and the stream's first.
		l.From, l.AtMost = delivered.Stream+1, !takesWholeStream(now)

		// A reset can put a consumer before messages that it has acknowledged. Other retentions have
		// removed those.
		wereAcknowledged := s.config.SingleActive && !limits && !isNearLimit(now)
		if !wereAcknowledged && !gapBeforeConsumer(now) && (!l.AtMost || (backlog && limits)) {
			l.Messages = next - l.From
		}
		return l
	}
	l.From = max(previous.consumer.Delivered.Stream+1, previous.stream.State.FirstSeq)
	l.From = max(l.From, s.run.deliveredBefore.Load()+1) // a reset passes acknowledged messages, which may be gone
	deliveries := delivered.Consumer - previous.consumer.Delivered.Consumer
	deliveries -= min(deliveries, s.monitor.redeliveries.take(previous.consumer.Delivered.Consumer, delivered.Consumer))
	oldest := max(state.FirstSeq, now.laterFirstSeq)
	trimmed := oldest > l.From // the stream has removed its oldest messages since
	if trimmed {
		l.To = min(next, oldest)
	}
	// The consumer has passed all sequences from l.From up to next. Those that were not
	// delivered are missing: they were removed, or are not for this consumer.
	switch missing := subtract(next, l.From+deliveries); {
	case takesWholeStream(now):
		// A gap from before the first snapshot is no loss unless a limit made it: other
		// consumers had acknowledged the messages, or newer ones of their subjects had
		// replaced them.
		if l.From > s.monitor.startSeq || (limits && trimmed) {
			l.Messages = missing
		}
	case previous.consumer.NumPending > deliveries+now.consumer.NumPending:
		// Each message that was waiting was delivered, is still waiting, or is lost.
		l.Messages = previous.consumer.NumPending - deliveries - now.consumer.NumPending
	case limits && trimmed:
		// The removed messages may all have had subjects that the consumer does not get.
		// That is likely if no message was waiting for the consumer. But the server counts
		// a removed message at once, and a new one later. So in a burst that overruns the
		// whole stream, it can say with each delivery that none is waiting.
		l.AtMost = true
		overrun := oldest > previous.stream.State.LastSeq+1
		if backlog || (overrun && deliveries > 1) {
			l.Messages = missing
			break
		}
		// A delivery that says that messages were waiting may still be on its way.
		s.monitor.possibleLoss = possibleLoss{l, delivered.Consumer}
		s.monitor.possibleLoss.Messages = missing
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
