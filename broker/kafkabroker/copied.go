package kafkabroker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
)

// This file tells a topic that was created again from a copy in another cluster. Both have the old
// name and another ID. But a new topic must be read from its start, and a copy must not: it may
// begin with messages that have taken effect and have no claims, such as those of an earlier program.
//
// The group's commit names the old topic's ID in both cases. MirrorMaker copies our metadata, and
// drops the epoch. A late commit for a deleted topic can reach the new one, and it lacks an epoch
// too if its member has finished no message. So only the claims prove a copy.

// claimSample is how many messages of a partition are searched for a claim.
const claimSample = 100

// haveClaims is the argument of UseClaims.
type haveClaims = func(context.Context, []*yekbar.Message) ([]bool, error)

// UseClaims is for the worker, which calls it before the first Receive. With the claims, the
// source recognizes a copy of its topic in another cluster. have reports whether each message has a
// claim, and leaves out those without a usable ID.
func (s *Source) UseClaims(have func(context.Context, []*yekbar.Message) ([]bool, error)) {
	s.claims.Store(&have)
}

// isForOtherTopic reports whether the group's offset was committed for a topic with another ID.
func (g groupOffsets) isForOtherTopic(at topicPartition) bool {
	m := g.marks[at]
	if m.topic == "" {
		// The commit names no topic. But only a translated offset can be before its own start.
		return g.committed[at].Offset < m.startedAt
	}
	return m.topic != topicID(g.topics.ids[at.topic])
}

// mayBeCopied reports whether the group's offset looks like one that MirrorMaker has translated.
func (g groupOffsets) mayBeCopied(at topicPartition) bool {
	committed := g.committed[at]
	withinLog := g.start[at] <= committed.Offset && committed.Offset <= g.end[at]
	return g.isForOtherTopic(at) && committed.Epoch < 0 && withinLog
}

// continuesIn reports whether the group's place in a topic may come from another cluster: an offset
// looks copied, or the group has been set to a place after the first message.
func (g groupOffsets) continuesIn(topic string) bool {
	for at, committed := range g.committed {
		copied := g.mayBeCopied(at) && committed.Offset > 0
		placed := !g.isForOtherTopic(at) && g.marks[at].ownFrom(committed.Offset) > 0
		if at.topic == topic && (copied || placed) {
			return true
		}
	}
	return false
}

// followCopies makes copied offsets valid in g. It refuses partitions in which neither the offset
// nor the first message is a safe start.
func (s *Source) followCopies(ctx context.Context, g groupOffsets, assigned map[string]map[int32]kgo.Offset) error {
	var unclear []string
	for at := range g.end {
		if _, ours := assigned[at.topic][at.partition]; !ours {
			continue
		}

		safe, err := s.followCopy(ctx, g, at)
		if err != nil {
			return err
		}
		if !safe {
			unclear = append(unclear, at.String())
		}
	}

	if len(unclear) > 0 {
		return s.refuse(s.explainUnclear(unclear...))
	}
	return nil
}

// followCopy is followCopies for one partition. It reports whether there is a safe start.
func (s *Source) followCopy(ctx context.Context, g groupOffsets, at topicPartition) (safe bool, _ error) {
	if !g.mayBeCopied(at) {
		return s.canStartOver(ctx, g, at)
	}

	offset, ok, err := s.findOffsetInCopy(ctx, g, at)
	if !ok || err != nil {
		return false, err
	}

	// The copy's offsets may differ from those of the original, so no earlier message counts as ours.
	g.add(at, kgo.EpochOffset{Epoch: -1, Offset: offset}, commitMetadata{clean: g.marks[at].clean, startedAt: offset})
	s.config.Logger.Info("the group's offset was committed for a topic with another ID, as in another cluster; the group goes on in this topic",
		"group", s.config.Group, "partition", at.String(), "offset", offset)
	return true, nil
}

// explainUnclear returns the error for partitions in which a person must choose the offset.
func (s *Source) explainUnclear(partitions ...string) error {
	slices.Sort(partitions)
	return fmt.Errorf("yekbar/broker/kafkabroker: the group %q has no safe offset in %s: the topic has another ID than before, and may be a copy from another cluster, or a new topic. "+
		"Stop the workers and any mirror, and set the offsets of these partitions (kafka-consumer-groups.sh --reset-offsets). "+
		"In a new topic, use --to-earliest. In a copy, choose the first message that has not taken effect, and start once with a reason in worker.Config.TakesOver: %w",
		s.config.Group, strings.Join(partitions, ", "), kerr.OffsetOutOfRange)
}

// findOffsetInCopy returns where to go on after an offset that looks copied. ok is false if nothing
// shows that this is safe, as in a new topic, or with a database that is behind the offset.
func (s *Source) findOffsetInCopy(ctx context.Context, g groupOffsets, at topicPartition) (_ int64, ok bool, _ error) {
	offset := g.committed[at].Offset
	startedAt := g.marks[at].startedAt
	if offset == g.start[at] {
		return offset, true, nil
	}

	// Without claims, the commit must show that messages were finished. Then ours had an epoch.
	if s.claims.Load() == nil {
		return offset, startedAt > 0 && offset > startedAt, nil
	}

	handled, err := s.findClaim(ctx, at, g.start[at], offset, 1)
	if handled || err != nil {
		return offset, handled, err
	}

	// MirrorMaker rounds offsets down, often by hundreds, and so perhaps into the messages of an
	// earlier program. If the claims begin exactly at startedAt, that offset is valid in the copy too.
	if offset > startedAt || startedAt >= g.end[at] {
		return 0, false, nil
	}
	claimedBefore, err := s.findClaim(ctx, at, g.start[at], startedAt, claimSample)
	if claimedBefore || err != nil {
		return 0, false, err
	}
	ok, err = s.findClaim(ctx, at, startedAt, startedAt+1, 1)
	return startedAt, ok, err
}

// canStartOver reports false if the partition would be read from its start although it looks like a
// copy: its first message has no claim, and a later one has. That happens if the offsets were not
// copied, or by a tool that keeps the epoch.
func (s *Source) canStartOver(ctx context.Context, g groupOffsets, at topicPartition) (bool, error) {
	before, replaced := s.offsetInOtherTopic(g, at)
	if !replaced || s.claims.Load() == nil {
		return true, nil
	}

	// Reading would wait at an open transaction.
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	stable, err := s.admin.ListCommittedOffsets(asking, at.topic)
	if err := cmp.Or(err, stable.Error()); err != nil {
		return false, problem(err, "the offsets of the topic %q can't be read", at.topic)
	}

	// A copy's offsets are the same as before, or lower.
	first := g.start[at]
	to := min(before, stable[at.topic][at.partition].Offset)
	later, err := s.findClaim(ctx, at, first, to, claimSample)
	if err != nil || !later {
		return true, err
	}
	return s.findClaim(ctx, at, first, first+1, 1)
}

// offsetInOtherTopic returns how far the group came in an earlier topic with the same name. ok is
// false if there was none, or if the group has an offset in the present topic.
func (s *Source) offsetInOtherTopic(g groupOffsets, at topicPartition) (_ int64, ok bool) {
	if committed, has := g.committed[at]; has {
		return committed.Offset, g.isForOtherTopic(at)
	}

	p := s.past.Load()
	if p == nil {
		return 0, false
	}
	id, saved := p.position(at)
	return saved.Offset, saved != noOffset && id != topicID(g.topics.ids[at.topic])
}

// findClaim reports whether one of the last n messages in a range of offsets has a claim. Messages
// without a usable ID don't count.
func (s *Source) findClaim(ctx context.Context, at topicPartition, first, to int64, n int) (bool, error) {
	have := *s.claims.Load()
	for m, err := range s.readBack(ctx, at, first, to, claimSample) {
		if err != nil {
			return false, err
		}

		claimed, err := have(ctx, []*yekbar.Message{m})
		if err != nil {
			return false, fmt.Errorf("the claims of %s can't be read: %w", at, err)
		}
		n -= len(claimed)
		if found := slices.Contains(claimed, true); found || n == 0 {
			return found, nil
		}
	}
	return false, nil
}

// rewindInCopy adjusts the target of a rewind. A position of another topic leads to offset 0, but
// the messages of a copy are ours only from the offset at which the group went on there.
func (s *Source) rewindInCopy(g groupOffsets, at topicPartition, positions map[string]string, target kgo.EpochOffset) (kgo.EpochOffset, error) {
	committed := g.committed[at].Offset
	if g.mayBeCopied(at) && committed > g.start[at] {
		return target, s.explainUnclear(at.String())
	}

	log, named := positions[at.String()+logSuffix]
	id, _, _ := strings.Cut(log, ".")
	if named && id != topicID(g.topics.ids[at.topic]) && !g.isForOtherTopic(at) {
		target.Offset = g.marks[at].ownFrom(committed)
	}
	return target, nil
}
