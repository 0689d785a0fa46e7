package kafkabroker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/broker"
)

// WatchLosses is for the worker: see broker.LossWatch. It finds the messages that were removed
// while no member ran. With the first fetch, the broker moves the group past them without a trace.
func (s *ShareSource) WatchLosses(ctx context.Context, w broker.LossWatch) error {
	found, err := s.findLosses(ctx)
	switch {
	case err != nil && isOutage(err):
		return problem(err, "the offsets of the share group %q can't be read", s.config.Group)
	case err != nil: // the user may lack a right
		s.config.Logger.Info("whether the share group has lost messages can't be checked", "group", s.config.Group, "error", err)
		return nil
	case len(found) == 0:
		return nil
	}
	return w.Keep(ctx, found)
}

func (s *ShareSource) findLosses(ctx context.Context) (found []broker.Loss, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	// In this order, a message that comes or goes meanwhile makes the loss smaller, never larger.
	starts, err := s.admin.ListStartOffsets(ctx, s.config.Topics...)
	if err != nil {
		return nil, err
	}
	groups, err := s.admin.DescribeShareGroupOffsets(ctx, s.config.Group)
	if err != nil {
		return nil, err
	}
	ends, err := s.admin.ListEndOffsets(ctx, s.config.Topics...)
	err = cmp.Or(err, starts.Error(), ends.Error())
	if err != nil {
		return nil, err
	}

	for _, topic := range s.config.Topics {
		for n, group := range groups[s.config.Group].Offsets[topic] {
			start := starts[topic][n].Offset
			end := ends[topic][n].Offset
			behind := group.Err == nil && group.StartOffset >= 0 && group.StartOffset < start

			// The stored start of the group can be before messages that are acknowledged. Its lag
			// leaves those out. So messages are lost if more wait than the log has.
			if unread := group.Lag - (end - start); behind && unread > 0 {
				l := Loss{topic, group.Partition, group.StartOffset, start}.in(group.TopicID)
				l.Cause = fmt.Sprintf("the topic's retention or a person has removed them, about %d before they were acknowledged", unread) + unlessAborted
				s.config.Logger.Error("messages were removed from the topic before the group got them",
					"group", s.config.Group, "partition", l.Partition, "messages", unread, "before", start)
				found = append(found, l)
			}
		}
	}
	return found, nil
}
