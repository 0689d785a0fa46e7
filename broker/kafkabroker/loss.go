package kafkabroker

import (
	"fmt"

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

func (l Loss) String() string {
	if l.To < l.From {
		return fmt.Sprintf("%s/%d: the group was at offset %d, and the broker has lost everything from offset %d on; or the topic was deleted and created again",
			l.Topic, l.Partition, l.From, l.To)
	}
	return fmt.Sprintf("%s/%d: the messages from offset %d up to %d were removed by the topic's retention or by hand before the group got them; they are lost",
		l.Topic, l.Partition, l.From, l.To)
}

// reportLoss logs lost messages, and calls SourceConfig.OnLoss.
func (s *Source) reportLoss(l Loss) {
	s.config.Logger.Error("messages were removed from the topic before the group got them", "group", s.config.Group, "loss", l.String())
	if s.config.OnLoss != nil {
		adapter.Watch(s.config.Logger, "kafkabroker.SourceConfig.OnLoss", func() { s.config.OnLoss(l) })
	}
}

// reportLossAsync calls reportLoss without s.mu, because OnLoss is the user's function.
func (s *Source) reportLossAsync(l Loss) {
	s.goroutines.Go(func() { s.reportLoss(l) })
}
