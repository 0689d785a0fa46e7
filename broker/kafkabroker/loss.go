package kafkabroker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A Loss says that messages were removed from a partition before the group got them: by the
// topic's retention, by DeleteRecords, or because the topic was deleted and created again.
type Loss struct {
	Topic     string
	Partition int32
	// From is the first offset that is lost, To the one after the last. If To is below
	// From, the broker has lost the end of its log, or the topic was created again.
	From, To int64
}

// unlessAborted ends the description of removed offsets. Kafka keeps no trace of their records.
const unlessAborted = ". If the producers use transactions, these offsets may have had only aborted records and markers; Kafka can't tell that any more"

func (l Loss) String() string {
	if l.To < l.From {
		return fmt.Sprintf("%s/%d: the group was at offset %d, and the broker has lost everything from offset %d on; or the topic was deleted and created again",
			l.Topic, l.Partition, l.From, l.To)
	}
	return fmt.Sprintf("%s/%d: the messages from offset %d up to %d were removed by the topic's retention or by hand before the group got them; they are lost"+unlessAborted,
		l.Topic, l.Partition, l.From, l.To)
}

// WatchLosses is for the worker: see broker.LossWatch.
func (s *Source) WatchLosses(ctx context.Context, w broker.LossWatch) error {
	s.losses.Watch(w)
	if err := s.findRecreated(ctx, w); err != nil {
		return err
	}
	if err := s.losses.Flush(ctx); err != nil {
		return err
	}

	s.goroutines.Go(s.watchLogStarts)
	return nil
}

// reportLoss logs lost messages, calls SourceConfig.OnLoss, and has the loss stored before the
// next commit. s.mu must not be held.
func (s *Source) reportLoss(l Loss) {
	if s.isProbablyMarker(l) {
		s.config.Logger.Warn("one offset after the commit of another program was removed. It has probably ended a transaction; if the producers use none, a message is lost",
			"group", s.config.Group, "partition", topicPartition{l.Topic, l.Partition}.String(), "offset", l.From)
		s.callOnLoss(l)
		return
	}
	s.noteLoss(l)
	s.logLoss(l)
}

// reportLossAsync is reportLoss for a caller that holds s.mu.
func (s *Source) reportLossAsync(l Loss) {
	s.noteLoss(l)
	s.goroutines.Go(func() {
		s.logLoss(l)
		_ = s.losses.Flush(s.ctx) // the next commit tries again
	})
}

func (s *Source) logLoss(l Loss) {
	s.config.Logger.Error("messages were removed from the topic before the group got them", "group", s.config.Group, "loss", l.String())
	s.callOnLoss(l)
}

func (s *Source) callOnLoss(l Loss) {
	if s.config.OnLoss != nil {
		adapter.Watch(s.config.Logger, "kafkabroker.SourceConfig.OnLoss", func() { s.config.OnLoss(l) })
	}
}

// noteLoss has a loss stored before the next commit. It leaves out a new log, such as that
// of a topic that was created again. Nothing says that the old log had unread messages.
func (s *Source) noteLoss(l Loss) {
	if l.To != 0 && l.To != l.From {
		s.losses.Add(l.in(s.topics.Load().ids[l.Topic]))
	}
}

// in describes the loss for the database. id is that of its topic.
func (l Loss) in(id kadm.TopicID) broker.Loss {
	lost := broker.Loss{
		Partition: topicPartition{l.Topic, l.Partition}.String(),
		Log:       topicID(id),
		From:      strconv.FormatInt(l.From, 10),
		To:        strconv.FormatInt(l.To, 10),
		Cause:     "the topic's retention or a person has removed them" + unlessAborted,
	}
	if l.To < l.From {
		lost.From, lost.To = lost.To, lost.From
		lost.Cause = "the broker has lost the end of its log. The group had read these offsets, but not the messages that may have followed"
	}
	return lost
}

// isProbablyMarker reports whether a single offset is missing after the commit of another program.
// Such programs stop before the marker that ends a transaction, although they have read everything.
func (s *Source) isProbablyMarker(l Loss) bool {
	if l.To != l.From+1 {
		return false
	}
	_, marks, err := s.readCommittedOffsets(s.ctx, []string{l.Topic})
	return err == nil && marks[topicPartition{l.Topic, l.Partition}].foreign
}

// Missing returns the offsets, from these positions on, that a rewind can't deliver again.
func (s *Source) Missing(ctx context.Context, from map[string]string) (missing []broker.Loss, err error) {
	g, err := s.readOffsets(ctx, s.config.Topics)
	if err != nil {
		return nil, err
	}
	named := slices.DeleteFunc(slices.Collect(maps.Keys(g.start)), func(at topicPartition) bool { return from[at.String()] == "" })
	slices.SortFunc(named, func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	valid, err := s.resolvePositions(ctx, from, g, slices.Values(named))
	if err != nil {
		return nil, err
	}

	for _, at := range named {
		position, _ := parsePosition(from[at.String()]) // resolvePositions has checked it
		if valid[at].Offset < position {
			missing = append(missing, broker.Loss{
				Partition: at.String(), From: from[at.String()], Uncertain: true,
				Cause: "the topic was created again or is a copy in another cluster, or the broker has lost the end of its log",
			})
		}
		if valid[at].Offset < g.start[at] {
			missing = append(missing, Loss{at.topic, at.partition, valid[at].Offset, g.start[at]}.in(g.topics.ids[at.topic]))
		}
	}
	return missing, nil
}
