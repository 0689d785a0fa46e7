package kafkabroker

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// adjustOffsets decides where to start in each newly assigned partition. It reports
// messages that were lost before that, and commits that a member has started. The client library
// calls it after onAssigned, and fetches from these partitions only if it succeeds.
func (s *Source) adjustOffsets(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	topics := make([]string, 0, len(offsets))
	for topic := range offsets {
		topics = append(topics, topic)
	}
	if len(topics) == 0 {
		return offsets, nil
	}

	g, err := s.readOffsets(ctx, topics)
	if err != nil {
		return nil, err
	}
	if err := s.addMissing(ctx, g, offsets); err != nil {
		return nil, err
	}
	if err := s.followCopies(ctx, g, offsets); err != nil {
		return nil, err
	}

	var started []*partition
	for topic, partitions := range offsets {
		for number := range partitions {
			at := topicPartition{topic, number}
			from, loss := s.startOffset(g, at)
			if from == noOffset {
				return nil, s.refuseStart(at, loss)
			}
			if loss != nil {
				s.reportLoss(*loss)
			}

			// With the epoch, the client library notices later if the broker loses records.
			partitions[number] = kgo.NewOffset().At(from.Offset).WithEpoch(from.Epoch)
			if p := s.startPartition(g, at, from); p != nil {
				started = append(started, p)
			}
		}
	}

	if err := s.commitStarts(ctx, started); err != nil {
		return nil, err
	}
	return offsets, nil
}

// startPartition notes where a partition starts. It returns nil if the source doesn't have it.
func (s *Source) startPartition(g groupOffsets, at topicPartition, from kgo.EpochOffset) *partition {
	startedAt := min(g.marks[at].startedAt, from.Offset)
	if s.past.Load().inherits(g, at) {
		startedAt = from.Offset
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.assigned[at]
	if p == nil {
		return nil
	}

	p.topicID = g.topics.ids[at.topic]
	p.startedAt = startedAt
	p.next = from.Offset
	p.settledTo = from
	p.committed = from.Offset
	p.markedOpen = true

	// One of the first messages may have killed the previous member.
	if !g.endedCleanly(at) {
		p.suspectsBefore = from.Offset + suspectWindow
	}
	return p
}

// commitStarts commits the first offsets of new partitions, before anything is delivered.
// Otherwise, if this process crashed, a partition would still have the mark of a previous member
// that closed cleanly. And a group that starts at the end would later start at another end.
func (s *Source) commitStarts(ctx context.Context, started []*partition) error {
	s.commitLock.Lock()
	defer s.commitLock.Unlock()

	var targets []commitTarget
	for _, p := range started {
		targets = append(targets, commitTarget{partition: p, offset: p.settledTo, metadata: p.openMetadata()})
	}
	if len(targets) == 0 {
		return nil
	}
	return s.commitTargets(ctx, targets)
}

// addMissing gives g offsets where the group has none: those that the database has, or else
// those that Start asks for. A partition that gets none is read from its beginning.
func (s *Source) addMissing(ctx context.Context, g groupOffsets, assigned map[string]map[int32]kgo.Offset) error {
	added, err := s.addSaved(ctx, g)
	if err != nil {
		return err
	}
	if len(added) > 0 {
		s.config.Logger.Warn("the group's offsets have expired or were deleted; it goes on from the positions in the database. "+
			"To get earlier messages again, stop the workers, and run: yekbar rewind CONSUMER --broker URL --to TOPIC/PARTITION=OFFSET --reason TEXT",
			"group", s.config.Group, "partitions", len(added))
	}

	if t, ok := s.config.Start.time(); ok {
		return s.addOffsetsAt(ctx, g, assigned, t)
	}
	if s.config.Start == Latest {
		// The first member commits a start for all partitions of a topic. Otherwise the
		// partitions of other members would look newly added.
		return s.commitLatest(ctx, g)
	}
	return nil
}

// addOffsetsAt lets the assigned partitions without an offset start at a time.
func (s *Source) addOffsetsAt(ctx context.Context, g groupOffsets, assigned map[string]map[int32]kgo.Offset, t time.Time) error {
	first, err := s.readOffsetsAt(ctx, t)
	if err != nil {
		return err
	}
	for at, latest := range g.latest {
		_, has := g.committed[at]
		_, ours := assigned[at.topic][at.partition]
		if has || !ours || s.topics.Load().recreated[at.topic] {
			continue
		}

		// latest was read first, so a message that arrives during the search is not skipped.
		offset := min(first[at].Offset, latest.Offset)
		if offset > g.start[at] {
			g.add(at, kgo.EpochOffset{Epoch: -1, Offset: offset}, commitMetadata{clean: true, startedAt: offset})
			s.config.Logger.Warn("the group has no offset in a partition, and skips the messages before the time of Start",
				"group", s.config.Group, "partition", at.String(), "offset", offset, "skipped", offset-g.start[at])
		}
	}
	return nil
}

// refuseStart has Receive return why the group can't start, if Start is Refuse.
func (s *Source) refuseStart(at topicPartition, loss *Loss) error {
	why := "the group has no offset there"
	if loss != nil {
		why = loss.String()
	}
	return s.refuse(fmt.Errorf("yekbar/broker/kafkabroker: the group %q does not start in %s, because Start is %q: %s; start once with start=earliest: a worker then goes on from the positions in its database, or else from the first message. Or set the offset to the first message that is not handled (kafka-consumer-groups.sh --reset-offsets): %w",
		s.config.Group, at, Refuse, why, kerr.OffsetOutOfRange))
}

// refuse has Receive return err, and returns it.
func (s *Source) refuse(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteError(err)
	return err
}

// commitLatest commits the end of all partitions of those topics in which the group has no
// offset at all, and adds it to g.
func (s *Source) commitLatest(ctx context.Context, g groupOffsets) error {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	marks := map[topicPartition]commitMetadata{}
	for at, end := range g.latest {
		if g.hasOffsets(at.topic) || s.topics.Load().recreated[at.topic] {
			continue
		}

		mark := commitMetadata{clean: true, topic: topicID(g.topics.ids[at.topic])}
		if end.Offset > g.start[at] {
			mark.startedAt = end.Offset
			s.config.Logger.Warn("the group has no offset in a topic, and starts after its last message because Start is latest",
				"group", s.config.Group, "partition", at.String(), "offset", end.Offset, "skipped", end.Offset-g.start[at])
		}
		marks[at] = mark

		if offsets[at.topic] == nil {
			offsets[at.topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[at.topic][at.partition] = end
	}
	if len(offsets) == 0 {
		return nil
	}

	// prepareCommit doesn't fit here, because this commit includes partitions of other members.
	addMetadata := func(request *kmsg.OffsetCommitRequest) error {
		for _, t := range request.Topics {
			for i := range t.Partitions {
				at := topicPartition{s.topicName(t.Topic, t.TopicID), t.Partitions[i].Partition}
				metadata := marks[at].String()
				t.Partitions[i].Metadata = &metadata
			}
		}
		return nil
	}
	results := s.sendCommit(ctx, offsets, addMetadata)

	for at, mark := range marks {
		if err := results[at]; err != nil {
			return problem(err, "group %q: starting in %s", s.config.Group, at)
		}
		g.add(at, g.latest[at], mark)
	}
	return nil
}

// startOffset returns where to start in a partition, and the loss before that offset. It
// returns noOffset if Start is Refuse and there is no valid committed offset.
func (s *Source) startOffset(g groupOffsets, at topicPartition) (from kgo.EpochOffset, loss *Loss) {
	logStart := kgo.EpochOffset{Epoch: -1, Offset: g.start[at]}
	committed, hasOffset := g.committed[at]
	valid := g.valid[at]

	switch {
	case !hasOffset:
		from = logStart

	case valid.Offset < committed.Offset:
		// The log has changed before the committed offset, so the group goes back to that point.
		from = valid
		if from.Offset < logStart.Offset {
			from = logStart
		}
		loss = &Loss{at.topic, at.partition, committed.Offset, from.Offset}

	case committed.Offset < logStart.Offset:
		// Retention or a person has removed records that the group did not get.
		from = logStart
		loss = &Loss{at.topic, at.partition, committed.Offset, logStart.Offset}

	case committed.Epoch < 0 && committed.Offset > g.end[at]:
		// The log is shorter than the offset. Without an epoch nothing tells where it
		// changed, so the group starts over.
		from = logStart
		loss = &Loss{at.topic, at.partition, committed.Offset, g.end[at]}

	default:
		return committed, nil
	}

	if s.config.Start == Refuse {
		from = noOffset
	}
	return from, loss
}
