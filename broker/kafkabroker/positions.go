package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Positioner = (*Source)(nil)

// gapFactor limits how many offsets Acknowledged looks at: this many for each message that
// it may yield. An offset may be compacted away, aborted, or the end of a transaction.
const gapFactor = 10

// readStep is how many offsets Acknowledged reads at once.
const readStep = 1000

// logSuffix ends the name of a partition's second position, which says for which log the
// offset is valid: the topic's ID, a dot, and the epoch of the leader that wrote the last
// record before the offset. Earlier releases neither wrote nor read this position.
const logSuffix = "/log"

// Positions implements broker.Positioner. It returns the group's committed offset of each
// partition as topic/partition, and as topic/partition/log for which log the offset is
// valid. Partitions without an offset are left out.
func (s *Source) Positions(ctx context.Context) (map[string]string, error) {
	committed, marks, err := s.readCommittedOffsets(ctx, s.config.Topics)
	if err != nil {
		return nil, err
	}

	positions := map[string]string{}
	for at, offset := range committed {
		name := at.String()
		id := cmp.Or(marks[at].topic, topicID(s.topics.Load().ids[at.topic]))
		positions[name] = strconv.FormatInt(offset.Offset, 10)
		positions[name+logSuffix] = id + "." + strconv.Itoa(int(offset.Epoch))

		s.backlog.Reached(name, id, positions[name])
	}
	return positions, nil
}

// resolvePositions returns the offsets of positions in the topics as they are. An offset is
// lower than the position if the broker has lost records before it, and 0 if the topic was
// created again.
func (s *Source) resolvePositions(ctx context.Context, positions map[string]string, g groupOffsets, partitions iter.Seq[topicPartition]) (map[topicPartition]kgo.EpochOffset, error) {
	offsets := map[topicPartition]kgo.EpochOffset{}
	for at := range partitions {
		offset, err := g.offsetOfPosition(positions, at)
		if err != nil {
			return nil, err
		}
		offsets[at] = offset
	}
	return s.checkEpochs(ctx, offsets)
}

// offsetOfPosition returns the offset and the epoch that positions name for a partition. If they
// lack one of the two, the group's committed offset decides.
func (g groupOffsets) offsetOfPosition(positions map[string]string, at topicPartition) (kgo.EpochOffset, error) {
	result := g.committed[at]
	if text, has := positions[at.String()]; has {
		offset, err := parsePosition(text)
		if err != nil {
			return noOffset, err
		}
		if offset > result.Offset {
			result.Epoch = -1 // the group's epoch is that of an earlier record
		}
		result.Offset = offset
	}

	// If the position names no log, it counts as one in the log of the committed offset.
	text, namesLog := positions[at.String()+logSuffix]
	if !namesLog {
		isInLostPart := g.valid[at].Offset < result.Offset && result.Offset <= g.committed[at].Offset
		if isInLostPart {
			return g.valid[at], nil
		}
		return result, nil
	}

	id, epoch, err := parseLog(text)
	if err != nil {
		return noOffset, err
	}
	if id != topicID(g.topics.ids[at.topic]) {
		return kgo.EpochOffset{Epoch: -1}, nil // the topic was created again
	}

	result.Epoch = epoch
	return result, nil
}

// parseLog reads the position with logSuffix.
func parseLog(text string) (id string, epoch int32, err error) {
	id, number, ok := strings.Cut(text, ".")
	n, err := strconv.ParseInt(number, 10, 32)
	if !ok || err != nil || n < -1 {
		return "", 0, fmt.Errorf("yekbar/broker/kafkabroker: %q is not a position with %s: use a topic's ID, a dot and an epoch", text, logSuffix)
	}
	return id, int32(n), nil
}

// Acknowledged implements broker.Positioner. It leaves out messages that the topic no
// longer has, those that can't be decoded, and those before the offset at which a worker took
// their partition over.
func (s *Source) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return s.acknowledged(ctx, from, limit, false)
}

// OwnAcknowledged is Acknowledged without the partitions whose offset another program has
// committed. A message that has no claim there is no sign of a restore.
func (s *Source) OwnAcknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return s.acknowledged(ctx, from, limit, true)
}

func (s *Source) acknowledged(ctx context.Context, from map[string]string, limit int, onlyOwn bool) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		g, err := s.readOffsets(ctx, s.config.Topics)
		if err != nil {
			yield(nil, err)
			return
		}

		// A partition without a position is not resolved, so its offset in since is 0.
		var withPosition []topicPartition
		for at := range g.committed {
			if _, has := from[at.String()]; has {
				withPosition = append(withPosition, at)
			}
		}
		since, err := s.resolvePositions(ctx, from, g, slices.Values(withPosition))
		if err != nil {
			yield(nil, err)
			return
		}

		for at, committed := range g.committed {
			if onlyOwn && g.marks[at].foreign {
				continue
			}

			farthestBack := committed.Offset - int64(limit)*gapFactor
			first := max(since[at].Offset, g.start[at], g.marks[at].startedAt, farthestBack)
			end := min(g.valid[at].Offset, g.end[at])
			for m, err := range s.readBack(ctx, at, first, end, limit) {
				if !yield(m, err) || err != nil {
					return
				}
			}
		}
	}
}

// readBack yields the last messages from the offset first up to end, at most limit. The latest
// comes first.
func (s *Source) readBack(ctx context.Context, at topicPartition, first, end int64, limit int) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		// It reads in steps, because the first one is usually enough, and a step must fit into
		// memory.
		for limit > 0 && first < end {
			start := max(first, end-int64(min(limit, readStep)))
			records, err := s.readRange(ctx, at, start, end)
			if err != nil {
				yield(nil, err)
				return
			}

			for _, r := range slices.Backward(records) {
				if broker.BeforeWatermark(ctx, receivedAt(r)) {
					return
				}

				m, err := decode(r)
				if err != nil {
					continue // the worker declared it dead, because it can't be decoded
				}

				limit--
				if limit < 0 || !yield(m, nil) {
					return
				}
			}
			end = start
		}
	}
}

// readRange returns the records from start up to end that the group gets. It uses a client of its
// own, which is no member of the group.
func (s *Source) readRange(ctx context.Context, at topicPartition, start, end int64) ([]*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	options := append([]kgo.Opt{
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{at.topic: {at.partition: kgo.NewOffset().At(start)}}),
		kgo.FetchIsolationLevel(s.config.isolationLevel()),
		// If the range ends with a control record, only that record shows that end is reached.
		kgo.KeepControlRecords(),
	}, s.config.Options...)

	// Without a sizer, the client library would decompress a whole fetch at once.
	sizer := newFetchSizer(s.sizer.decompressor)
	options = append(options, kgo.WithDecompressor(sizer))
	client, err := connectToAnswering(ctx, s.config.Brokers, options)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	var records []*kgo.Record
	for next := start; next < end; {
		var fetchErr error
		client.PollFetches(ctx).EachPartition(func(fetched kgo.FetchTopicPartition) {
			if fetched.Err != nil {
				fetchErr = fetched.Err
			}
			for _, r := range fetched.Records {
				next = r.Offset + 1
				if r.Offset < end && !r.Attrs.IsControl() {
					records = append(records, detach(r))
				}
			}
		})
		sizer.meter.Emptied()
		if fetchErr == nil || errors.Is(fetchErr, errNoRoom) {
			continue
		}

		// The group can't get such a batch either. A person has set its offset past it.
		if tooLarge := (*kgo.ErrDecompressTooLarge)(nil); errors.As(fetchErr, &tooLarge) {
			next = tooLarge.NextOffset
			client.SetOffsets(map[string]map[int32]kgo.EpochOffset{at.topic: {at.partition: {Epoch: tooLarge.Epoch, Offset: next}}})
			continue
		}

		// If the last records of the range were compacted away, the poll waits for them in vain.
		if ctx.Err() != nil && len(records) > 0 {
			break
		}
		return nil, problem(fetchErr, "reading back %s", at)
	}
	return records, nil
}

// Rewind implements broker.Positioner. It sets the group's offsets, which the broker
// refuses while the group has members. It does not check whether the topic still has the
// messages. If some are missing, the next member reports a Loss.
func (s *Source) Rewind(ctx context.Context, positions map[string]string) error {
	named := map[topicPartition]bool{}
	for name := range positions {
		at, err := s.parsePartition(strings.TrimSuffix(name, logSuffix))
		if err != nil {
			return err
		}
		named[at] = true
	}

	g, err := s.readOffsets(ctx, s.config.Topics)
	if err != nil {
		return err
	}
	resolved, err := s.resolvePositions(ctx, positions, g, maps.Keys(named))
	if err != nil {
		return err
	}

	offsets := kadm.Offsets{}
	for at, to := range resolved {
		to, err = s.rewindInCopy(g, at, positions, to)
		if err != nil {
			return err
		}

		// If another program has committed last, Yekbar's own messages begin at the new offset.
		startedAt := min(g.marks[at].startedAt, to.Offset)
		if g.marks[at].foreign {
			startedAt = to.Offset
		}

		metadata := commitMetadata{clean: true, startedAt: startedAt, topic: topicID(g.topics.ids[at.topic])}
		offsets.Add(kadm.Offset{Topic: at.topic, Partition: at.partition, At: to.Offset, LeaderEpoch: to.Epoch, Metadata: metadata.String()})
	}

	return s.setOffsets(ctx, offsets)
}

// setOffsets commits offsets without being a member of the group.
func (s *Source) setOffsets(ctx context.Context, offsets kadm.Offsets) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	answer, err := s.admin.CommitOffsets(ctx, s.config.Group, offsets)
	if err == nil {
		err = answer.Error()
	}

	if errors.Is(err, kerr.UnknownMemberID) {
		return fmt.Errorf("yekbar/broker/kafkabroker: the group %q has members: stop all workers of the consumer first; after a crash, wait until the group has removed the member (%v): %w",
			s.config.Group, s.config.Session, err)
	}
	return problem(err, "the offsets of the group %q can't be set", s.config.Group)
}

func (s *Source) parsePartition(name string) (topicPartition, error) {
	topic, number, ok := strings.Cut(name, "/")
	n, err := strconv.ParseInt(number, 10, 32)
	if !ok || err != nil || n < 0 {
		return topicPartition{}, fmt.Errorf("yekbar/broker/kafkabroker: %q is not a partition: use topic/number", name)
	}
	if !slices.Contains(s.config.Topics, topic) {
		return topicPartition{}, fmt.Errorf("yekbar/broker/kafkabroker: the topic %q is not part of the subscription %q", topic, s.caps.Subscription)
	}
	return topicPartition{topic, int32(n)}, nil
}

func parsePosition(p string) (int64, error) {
	if p == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(p, 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("yekbar/broker/kafkabroker: %q is not a position: use an offset", p)
	}
	return n, nil
}
