package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// This file implements SourceConfig.StartAfter. "Old" is the consumer that it names.

// The new consumer's metadata remembers its start. So the start outlasts the option, the old
// consumer and a rewind.
const (
	metaOld      = "yekbar.start_after"
	metaStart    = "yekbar.start_sequence"
	metaProgress = "yekbar.old_progress"
)

// startOf returns the first sequence that the old consumer has left to this one, or 0.
func startOf(c jetstream.ConsumerConfig) uint64 {
	seq, _ := strconv.ParseUint(c.Metadata[metaStart], 10, 64) // most consumers have none
	return seq
}

// progressOf changes with each delivery, and when a consumer is created again with another
// start. Sequences of the stream would also change with a purge.
func progressOf(old *jetstream.ConsumerInfo) string {
	return fmt.Sprintf("%d+%d", old.Config.OptStartSeq, old.Delivered.Consumer)
}

func hasClient(old *jetstream.ConsumerInfo) bool { return old.PushBound || old.NumWaiting > 0 }

// leaseLeft returns how long a client may still be handling messages. The server doesn't see
// one that drains its subscription, or works between two fetches.
func leaseLeft(old *jetstream.ConsumerInfo) (left time.Duration) {
	for _, last := range []*time.Time{old.Delivered.Last, old.AckFloor.Last} {
		if last != nil && old.NumAckPending > 0 {
			left = max(left, old.Config.AckWait-old.TimeStamp.Sub(*last))
		}
	}
	return left
}

func (c SourceConfig) refuseStart(format string, args ...any) error {
	return fmt.Errorf("yekbar/broker/natsbroker: the consumer %q of the stream %q can't start after %q: %s",
		c.Durable, c.Stream, c.StartAfter, fmt.Sprintf(format, args...))
}

// readOld returns the state of the old push or pull consumer.
func (c SourceConfig) readOld(ctx context.Context, js jetstream.JetStream) (old *jetstream.ConsumerInfo, exists bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	// The client library has one function for each kind of consumer.
	var consumer interface {
		CachedInfo() *jetstream.ConsumerInfo
	}
	consumer, err = js.PushConsumer(ctx, c.Stream, c.StartAfter)
	if errors.Is(err, jetstream.ErrNotPushConsumer) {
		consumer, err = js.Consumer(ctx, c.Stream, c.StartAfter)
	}

	switch {
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, problem(js, err, "the old consumer %q can't be read (this needs the right to publish to $JS.API.CONSUMER.INFO.%s.%s)", c.StartAfter, c.Stream, c.StartAfter)
	}
	return consumer.CachedInfo(), true, nil
}

// setStart makes a new consumer's configuration begin where the old one has stopped.
func (c SourceConfig) setStart(ctx context.Context, js jetstream.JetStream, config *jetstream.ConsumerConfig) error {
	stream, err := js.Stream(ctx, c.Stream)
	if err != nil {
		return problem(js, err, "stream %q", c.Stream)
	}
	if stream.CachedInfo().Config.Retention == jetstream.WorkQueuePolicy {
		return c.refuseStart("a work queue allows one consumer for a subject, and keeps only unacknowledged messages. Stop the old service, delete its consumer (nats consumer rm %s %s), and remove start_after", c.Stream, c.StartAfter)
	}

	old, exists, err := c.readOld(ctx, js)
	if err != nil {
		return err
	}
	if !exists {
		return c.refuseStart("that consumer doesn't exist. Check its name (nats consumer ls %s). If it was deleted with its stream, remove start_after. Unsubscribe and Drain of nats.go delete a consumer that Subscribe has created. In that case create it again, with its subjects, at its first unhandled message: nats consumer add %[1]s %s --pull --deliver SEQUENCE", c.Stream, c.StartAfter)
	}
	if err := c.checkOld(old); err != nil {
		return err
	}

	start, err := c.findStart(ctx, js, stream, old)
	if err != nil {
		return err
	}
	config.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
	config.OptStartSeq = start
	config.Metadata = map[string]string{metaOld: c.StartAfter, metaStart: strconv.FormatUint(start, 10), metaProgress: progressOf(old)}

	// Unless the configuration says otherwise, the new consumer keeps the subjects and the order of
	// the old one. SingleActive keeps the order in its own way.
	if len(c.Subjects) == 0 {
		config.FilterSubject = old.Config.FilterSubject
		config.FilterSubjects = old.Config.FilterSubjects
	}
	dependsOnOrder := old.Config.MaxAckPending == 1
	if dependsOnOrder && c.MaxAckPending == 0 && !c.SingleActive {
		config.MaxAckPending = 1
	}

	c.logStart(snapshot{stream: stream.CachedInfo(), consumer: old}, start)
	return nil
}

// checkOld refuses an old consumer that may be in use, or has other subjects.
func (c SourceConfig) checkOld(old *jetstream.ConsumerInfo) error {
	for _, subject := range c.Subjects {
		if !delivers(old.Config, subject) {
			return c.refuseStart("that consumer has the subjects %q, so earlier messages of %q would be skipped. Leave the subjects out, and read further ones with another consumer", filtersOf(old.Config), subject)
		}
	}

	if hasClient(old) {
		return c.refuseStart("that consumer is still in use, so both would apply the same messages. Stop all processes of the old service first")
	}
	if left := leaseLeft(old); left > 0 {
		return c.refuseStart("the old service may still be handling messages (%d unacknowledged). Stop all its processes, and try again in %v, when its ack_wait has passed",
			old.NumAckPending, left.Truncate(time.Second)+time.Second)
	}
	return nil
}

// findStart returns the sequence that divides the old consumer's finished messages from the
// others, or an error if there is none.
func (c SourceConfig) findStart(ctx context.Context, js jetstream.JetStream, stream jetstream.Stream, old *jetstream.ConsumerInfo) (uint64, error) {
	// The acknowledgement floor can stay behind a message that has reached max_deliver.
	start := firstUnacknowledged(old)
	if old.NumAckPending == 0 {
		start = max(start, old.Delivered.Stream+1)
	}

	// The server tells how many messages are unacknowledged, but not which. If it has
	// delivered more than these since the start, some of them are finished.
	delivered := 0
	for m, err := range messagesFrom(ctx, stream, old.Config, start) {
		if err != nil {
			return 0, problem(js, err, "the messages of the stream %q from sequence %d on", c.Stream, start)
		}
		if old.Config.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy && m.Time.Before(old.Created) {
			return 0, c.refuseStart("that consumer is still skipping to the last message of each subject. Run the old service until it has caught up")
		}
		if m.Sequence > old.Delivered.Stream {
			break
		}

		delivered++
		if delivered > old.NumAckPending {
			return 0, c.refuseStart("finished and unacknowledged messages are mixed between the sequences %d and %d, so any start would lose or repeat some. "+
				"Run the old service until it has acknowledged or terminated them. If you have imported all finished ones from an inbox, you can instead %s",
				start, old.Delivered.Stream, c.startByHand(start))
		}
	}
	return start, nil
}

// startByHand tells how a person chooses the start.
func (c SourceConfig) startByHand(seq uint64) string {
	return fmt.Sprintf("create the consumer yourself (nats consumer add %s %s --pull --deliver %d, with its subjects and limits), remove start_after, and start once with worker.Config.TakesOver", c.Stream, c.Durable, seq)
}

func (c SourceConfig) logStart(old snapshot, start uint64) {
	log := c.Logger.With("stream", c.Stream, "consumer", c.Durable, "old", c.StartAfter, "sequence", start)
	log.Info("the consumer starts where the old one has stopped")
	if n := old.consumer.NumAckPending; n > 0 {
		log.Warn("the old consumer has left messages unacknowledged, and they come again. If it was killed after applying one, only an imported inbox keeps that from taking effect twice", "messages", n)
	}

	first := old.stream.State.FirstSeq
	wasOverrun := first > start && old.consumer.Delivered.Consumer > 0
	switch {
	case old.stream.Config.Retention == jetstream.InterestPolicy:
		log.Warn("the stream keeps every new message for the old consumer too: delete that consumer when you won't go back")
	case wasOverrun && takesWholeStream(old):
		log.Error("messages were removed from the stream before the old consumer got them", "messages", first-start)
	}
}

// checkStart refuses an existing consumer that has another start, or whose old consumer
// was used again.
func (c SourceConfig) checkStart(ctx context.Context, js jetstream.JetStream, have jetstream.ConsumerConfig) error {
	if c.StartAfter == "" {
		return nil
	}
	if have.Metadata[metaOld] != c.StartAfter {
		return c.refuseStart("it already exists with another start. Delete it (nats consumer rm %s %s), or remove start_after if its position is right", c.Stream, c.Durable)
	}

	old, exists, err := c.readOld(ctx, js)
	if !exists {
		return err
	}
	return c.checkUnused(old, have)
}

func (c SourceConfig) checkUnused(old *jetstream.ConsumerInfo, have jetstream.ConsumerConfig) error {
	used := old.Delivered.Consumer > 0 && progressOf(old) != have.Metadata[metaProgress]
	if !used && !hasClient(old) {
		return nil
	}
	return fmt.Errorf("yekbar/broker/natsbroker: the old consumer %q of the stream %q was used again after %q took over at sequence %d, so both may apply the same messages. "+
		"Stop both services, check your data, and import the inbox if there is one. Then delete the new consumer (nats consumer rm %[2]s %[3]s), and start its service again",
		c.StartAfter, c.Stream, c.Durable, startOf(have))
}

// watchOld makes Receive fail when the old consumer is used again. It runs until then, or
// until that consumer is deleted or the source is closed.
func (s *Source) watchOld(have jetstream.ConsumerConfig) {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}

		old, exists, err := s.config.readOld(s.ctx, s.js)
		if err != nil {
			continue // Receive reports an outage
		}
		if !exists {
			return
		}
		if err := s.config.checkUnused(old, have); err != nil {
			s.stopForOld(err)
			return
		}
	}
}
