package kafkabroker

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// groupOffsets are the offsets of topics, and those that the group has committed there.
type groupOffsets struct {
	topics *topicSet
	start  map[topicPartition]int64           // the first offset that the log still has
	end    map[topicPartition]int64           // the offset after the log's last record
	latest map[topicPartition]kgo.EpochOffset // where a new group starts if Start is Latest

	committed map[topicPartition]kgo.EpochOffset
	marks     map[topicPartition]commitMetadata // stored beside the committed offsets
	// valid equals committed if the log was not cut before that offset. Otherwise it is the
	// offset of the first record that the broker has lost.
	valid map[topicPartition]kgo.EpochOffset
}

// add gives a partition an offset, as if the group had committed it.
func (g groupOffsets) add(at topicPartition, offset kgo.EpochOffset, m commitMetadata) {
	g.committed[at] = offset
	g.valid[at] = offset
	g.marks[at] = m
}

// endedCleanly reports whether no earlier member of the partition ended without closing.
func (g groupOffsets) endedCleanly(at topicPartition) bool {
	_, has := g.committed[at]
	return !has || g.marks[at].clean
}

// hasOffsets reports whether the group has an offset in any partition of a topic. If so, a
// partition without one was added later, and no message of it may be skipped.
func (g groupOffsets) hasOffsets(topic string) bool {
	for at := range g.committed {
		if at.topic == topic {
			return true
		}
	}
	return false
}

// readOffsets reads the offsets of topics, and those that the group has committed there.
func (s *Source) readOffsets(ctx context.Context, topics []string) (groupOffsets, error) {
	g := groupOffsets{
		start:  map[topicPartition]int64{},
		end:    map[topicPartition]int64{},
		latest: map[topicPartition]kgo.EpochOffset{},
	}

	var err error
	g.topics, err = readTopics(ctx, s.admin, topics)
	if err != nil {
		return g, err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	// The group's offsets are read after the starts of the logs, and before their ends. So a member
	// that commits meanwhile never seems to be outside of its log.
	starts, err := listOffsets(ctx, s.admin.ListStartOffsets, topics)
	if err != nil {
		return g, err
	}
	for at, start := range starts {
		g.start[at] = start.Offset
	}

	g.committed, g.marks, err = s.readCommittedOffsets(ctx, topics)
	if err != nil {
		return g, err
	}

	ends, err := listOffsets(ctx, s.admin.ListEndOffsets, topics)
	if err != nil {
		return g, err
	}
	for at, end := range ends {
		g.end[at] = end.Offset
		g.latest[at] = end
	}

	// A group that skips old messages must not skip those of an open transaction, which may still
	// be committed. Despite its name, ListCommittedOffsets is about transactions, not about groups:
	// it returns the offsets before the first open one.
	_, startsAtTime := s.config.Start.time()
	skipsMessages := startsAtTime || s.config.Start == Latest
	if skipsMessages && !s.config.ReadUncommitted {
		stableEnds, err := listOffsets(ctx, s.admin.ListCommittedOffsets, topics)
		if err != nil {
			return g, err
		}
		maps.Copy(g.latest, stableEnds)
	}

	g.valid, err = s.checkEpochs(ctx, g.committed)
	if err != nil {
		return g, err
	}

	// An offset of another topic of the same name is invalid, unless followCopies finds that the
	// topic was copied.
	for at := range g.committed {
		if g.isForOtherTopic(at) {
			g.valid[at] = kgo.EpochOffset{Epoch: -1}
		}
	}
	return g, nil
}

// listOffsets returns an offset of each partition of the topics. list says which one.
func listOffsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topics []string) (map[topicPartition]kgo.EpochOffset, error) {
	listed, err := list(ctx, topics...)
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		return nil, problem(err, "the offsets of the topics %q can't be read", topics)
	}

	offsets := map[topicPartition]kgo.EpochOffset{}
	listed.Each(func(o kadm.ListedOffset) {
		offsets[topicPartition{o.Topic, o.Partition}] = kgo.EpochOffset{Epoch: o.LeaderEpoch, Offset: o.Offset}
	})
	return offsets, nil
}

// readCommittedOffsets reads the offsets that the group has committed, with their metadata.
func (s *Source) readCommittedOffsets(ctx context.Context, topics []string) (map[topicPartition]kgo.EpochOffset, map[topicPartition]commitMetadata, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	answer, err := s.admin.FetchOffsetsForTopics(ctx, s.config.Group, topics...)
	if err == nil {
		err = answer.Error()
	}
	if err != nil {
		return nil, nil, problem(err, "the offsets of the group %q can't be read", s.config.Group)
	}

	committed := map[topicPartition]kgo.EpochOffset{}
	marks := map[topicPartition]commitMetadata{}
	answer.Each(func(o kadm.OffsetResponse) {
		if o.At < 0 {
			return // the group has no offset in this partition
		}
		at := topicPartition{o.Topic, o.Partition}
		marks[at] = parseMetadata(o.Metadata)

		// sarama repeats the epoch of the commit that it has found, however far it gets. After
		// a change of the leader, that would look like a truncated log.
		if marks[at].foreign {
			o.LeaderEpoch = -1
		}
		committed[at] = kgo.EpochOffset{Epoch: o.LeaderEpoch, Offset: o.At}
	})
	return committed, marks, nil
}

// checkEpochs returns, for each offset, up to where the broker's log is still the one from which
// that offset was taken. Usually that is the offset itself. An offset without an epoch can't be
// checked, and is returned unchanged.
func (s *Source) checkEpochs(ctx context.Context, offsets map[topicPartition]kgo.EpochOffset) (map[topicPartition]kgo.EpochOffset, error) {
	valid := maps.Clone(offsets)

	var question kadm.OffsetForLeaderEpochRequest
	for at, offset := range offsets {
		if offset.Epoch >= 0 {
			question.Add(at.topic, at.partition, offset.Epoch)
		}
	}
	if len(question) == 0 {
		return valid, nil
	}

	// The answer says where the records of each epoch end.
	answer, err := s.admin.OffsetForLeaderEpoch(ctx, question)
	if err != nil && !isOutage(err) {
		return valid, nil // other products than Apache Kafka may not know this request
	}

	for topic, partitions := range answer {
		for number, end := range partitions {
			at := topicPartition{topic, number}
			switch {
			case end.Err != nil:
				err = end.Err

			case end.EndOffset < 0:
				// The log never had a leader with that epoch, so it is another log. The offset is 0.
				valid[at] = kgo.EpochOffset{Epoch: -1}

			case end.EndOffset < offsets[at].Offset:
				// The broker has lost the last records of that epoch.
				valid[at] = kgo.EpochOffset{Epoch: end.LeaderEpoch, Offset: end.EndOffset}
			}
		}
	}
	return valid, problem(err, "the epochs of the topics can't be read")
}
