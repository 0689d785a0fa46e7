package kafkabroker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file continues a group with a past: another program has consumed it, or the broker has
// forgotten its offsets. The metadata of a commit tells whether Yekbar made it.

// A past is the group's history, as the worker knows it; see Resume.
type past struct {
	saved     map[string]string
	takesOver bool
}

// Resume tells the source the positions that the database has, and whether it takes the group
// over from another program. A worker calls it before the first Receive.
//
// Where the group has no offset, the source then goes on from these positions. In a takeover,
// Resume returns an error if a person must choose the Start.
func (s *Source) Resume(ctx context.Context, saved map[string]string, takesOver bool) error {
	p := &past{saved: maps.Clone(saved), takesOver: takesOver}
	s.past.Store(p)
	if !takesOver && len(saved) > 0 {
		return nil
	}

	g, err := s.readOffsets(ctx, s.config.Topics)
	if err == nil {
		_, err = s.addSaved(ctx, g)
	}
	if err != nil {
		return err
	}
	if err := s.checkWithinLog(g, p); err != nil {
		return err
	}
	return s.checkQuiet(ctx, g, p)
}

// checkWithinLog refuses to take over at an offset that the log doesn't reach. The group would
// start over, with messages that have no claims.
func (s *Source) checkWithinLog(g groupOffsets, p *past) error {
	for at, committed := range g.committed {
		if p.takesOver && p.inherits(g, at) && committed.Offset > g.end[at] {
			return fmt.Errorf("yekbar/broker/kafkabroker: the group %q is at offset %d of %s, but the partition ends at %d, so the broker has lost messages. Set the offset to the first message that the earlier program has not handled (kafka-consumer-groups.sh --reset-offsets)",
				s.config.Group, committed.Offset, at, g.end[at])
		}
	}
	return nil
}

// offset returns the saved position of a partition. It is valid only for the topic with the
// same ID: in a new topic of that name, it would skip messages.
func (p *past) offset(at topicPartition, topic kadm.TopicID) (_ kgo.EpochOffset, ok bool) {
	id, saved := p.position(at)
	if id == "" || id != topicID(topic) {
		return noOffset, false
	}
	return saved, true
}

// position returns the saved position of a partition and the ID of its topic, or "" and noOffset.
func (p *past) position(at topicPartition) (topic string, _ kgo.EpochOffset) {
	id, epoch, logErr := parseLog(p.saved[at.String()+logSuffix])
	offset, err := parsePosition(p.saved[at.String()])
	if logErr != nil || err != nil {
		return "", noOffset
	}
	return id, kgo.EpochOffset{Epoch: epoch, Offset: offset}
}

// inherits reports whether another program has consumed a partition up to its committed offset.
// A person who sets the offset back is no such program.
func (p *past) inherits(g groupOffsets, at topicPartition) bool {
	if p == nil || !g.marks[at].foreign {
		return false
	}
	saved, _ := p.offset(at, g.topics.ids[at.topic])
	committed := g.committed[at].Offset
	return committed > saved.Offset || (committed == saved.Offset && p.takesOver)
}

// addSaved adds the saved positions to g where the group has no offset, and returns them.
func (s *Source) addSaved(ctx context.Context, g groupOffsets) (map[topicPartition]kgo.EpochOffset, error) {
	added := map[topicPartition]kgo.EpochOffset{}
	p := s.past.Load()
	if p == nil || s.config.Start == Refuse {
		return added, nil
	}
	for at := range g.end {
		_, has := g.committed[at]
		if saved, ok := p.offset(at, g.topics.ids[at.topic]); ok && !has {
			added[at] = saved
			g.marks[at] = commitMetadata{clean: true}
		}
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	valid, err := s.checkEpochs(ctx, added)
	maps.Copy(g.committed, added)
	maps.Copy(g.valid, valid)
	return added, err
}

// checkQuiet looks for partitions with messages that the other program has skipped. Clients such
// as sarama start at the end, and commit an offset only when a message arrives. Neither end of
// such a partition is a safe guess: its first messages are old, and its last ones may have
// arrived after that program stopped.
func (s *Source) checkQuiet(ctx context.Context, g groupOffsets, p *past) error {
	quiet := s.quietPartitions(g)
	if _, isTime := s.config.Start.time(); isTime || len(quiet) == 0 {
		return nil
	}
	if p.takesOver && len(g.committed) == 0 && s.config.Start == Earliest {
		s.config.Logger.Warn("the worker takes a group over that has no offsets, so it applies all messages of the topics. "+
			"If another program has handled some, stop the worker, and check the group's name or set start_time", "group", s.config.Group)
		return nil
	}

	oldest, skipped, err := s.findSkipped(ctx, g, p, quiet)
	if err != nil || !skipped {
		return err
	}

	var names []string
	var count int64
	for _, at := range quiet {
		names = append(names, at.String())
		count += g.end[at] - g.start[at]
	}
	slices.Sort(names)
	found := fmt.Sprintf("the program that consumed the group %q before has left no offset in %s. It seems to have skipped messages there: up to %d, the oldest from %s",
		s.config.Group, strings.Join(names, ", "), count, oldest.UTC().Format(time.RFC3339))
	const skip = "To skip them too, set start_time=TIME in the URL, with a time shortly before that program stopped, in the form 2026-02-03T04:05:06Z"

	if s.choseEarliest || !p.takesOver {
		s.config.Logger.Warn(found + ". " + skip)
		return nil
	}
	return fmt.Errorf("yekbar/broker/kafkabroker: %s. %s. To apply them all, set start=earliest", found, skip)
}

// quietPartitions returns the partitions that have messages, but no offset of the group.
func (s *Source) quietPartitions(g groupOffsets) (quiet []topicPartition) {
	for at, end := range g.end {
		_, has := g.committed[at]
		skipsTopic := s.config.Start == Latest && !g.hasOffsets(at.topic) // see commitLatest
		if !has && end > g.start[at] && !skipsTopic {
			quiet = append(quiet, at)
		}
	}
	return quiet
}

// findSkipped returns the time of the oldest message in the quiet partitions, and whether the
// other program has handled a newer one. If it has not, these messages are only waiting.
func (s *Source) findSkipped(ctx context.Context, g groupOffsets, p *past, quiet []topicPartition) (_ time.Time, skipped bool, _ error) {
	inherited := slices.DeleteFunc(slices.Collect(maps.Keys(g.committed)), func(at topicPartition) bool { return !p.inherits(g, at) })
	if len(inherited) == 0 {
		return time.Time{}, false, nil
	}

	first, err := s.readOffsetsAt(ctx, time.UnixMilli(0))
	if err != nil {
		return time.Time{}, false, err
	}
	milli := int64(math.MaxInt64)
	for _, at := range quiet {
		milli = min(milli, max(first[at].Timestamp, 0)) // -1 if the messages have no time
	}

	oldest := time.UnixMilli(milli)
	newer, err := s.readOffsetsAt(ctx, oldest)
	if err != nil {
		return oldest, false, err
	}

	// Busy partitions can lose their messages sooner than quiet ones. If all handled messages
	// are deleted, nothing tells their times, so a person must choose.
	handledNewer := func(at topicPartition) bool { return newer[at].Offset < g.committed[at].Offset }
	keepsHandled := func(at topicPartition) bool { return g.start[at] < g.committed[at].Offset }
	return oldest, slices.ContainsFunc(inherited, handledNewer) || !slices.ContainsFunc(inherited, keepsHandled), nil
}

// readOffsetsAt returns for each partition the first message from a time on, or else its end.
func (s *Source) readOffsetsAt(ctx context.Context, t time.Time) (map[topicPartition]kadm.ListedOffset, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	listed, err := s.admin.ListOffsetsAfterMilli(ctx, max(t.UnixMilli(), 0), s.config.Topics...)
	if err == nil {
		err = listed.Error()
	}

	offsets := map[topicPartition]kadm.ListedOffset{}
	listed.Each(func(o kadm.ListedOffset) { offsets[topicPartition{o.Topic, o.Partition}] = o })
	return offsets, problem(err, "the offsets of the topics %q at %s can't be read", s.config.Topics, t.UTC().Format(time.RFC3339))
}

// OwnFrom returns for each partition the offset from which only Yekbar has committed. Earlier
// messages were skipped, or handled by another program. yekbar rewind warns of them.
func (s *Source) OwnFrom(ctx context.Context) (map[string]string, error) {
	committed, marks, err := s.readCommittedOffsets(ctx, s.config.Topics)
	positions := map[string]string{}
	for at, p := range committed {
		positions[at.String()] = strconv.FormatInt(marks[at].ownFrom(p.Offset), 10)
	}
	return positions, err
}

// DeliversBefore reports whether the group's offsets would bring a message from before these
// positions. A worker asks that for the positions at which it took the group over.
func (s *Source) DeliversBefore(ctx context.Context, positions map[string]string) (bool, error) {
	g, err := s.readOffsets(ctx, s.config.Topics)
	if err != nil {
		return false, err
	}
	border, err := s.resolvePositions(ctx, positions, g, maps.Keys(g.committed))
	if err != nil {
		return false, err
	}
	for at, committed := range g.committed {
		if max(committed.Offset, g.start[at]) < border[at].Offset {
			return true, nil
		}
	}
	return false, nil
}

// logUncommitted logs how many messages are done but not committed, in partitions that the source
// gives up. A person who goes back to another program must know of them, because that program
// would repeat them.
func (s *Source) logUncommitted(partitions []*partition) {
	count := 0
	s.mu.Lock()
	for _, p := range partitions {
		for _, e := range p.window {
			isMessage := e.deliveries > 0 // and no control record
			if e.done && isMessage {
				count++
			}
		}
	}
	s.mu.Unlock()

	// In a takeover, the other program may still be in the group, and get the partitions next.
	level := slog.LevelInfo
	if p := s.past.Load(); p != nil && p.takesOver {
		level = slog.LevelWarn
	}

	if count > 0 {
		s.config.Logger.Log(s.ctx, level, "finished messages are not committed, and come again. A worker knows them by their claims, but another program would apply them twice",
			"group", s.config.Group, "messages", count)
	}
}
