package kafkabroker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker"
)

var (
	_ broker.Distinct = (*Source)(nil)
	_ broker.Distinct = (*ShareSource)(nil)
)

// QueueIDs implements broker.Distinct. The topics' IDs tell clusters apart, so it returns
// none before Kafka 2.8.
func (s *Source) QueueIDs() []string { return queueIDs(s.config.Group, s.topics.Load().names) }

// QueueIDs implements broker.Distinct. The topics' IDs tell clusters apart.
func (s *ShareSource) QueueIDs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return queueIDs(s.config.Group, s.topics)
}

func queueIDs(group string, topics map[kadm.TopicID]string) (ids []string) {
	for topic := range topics {
		if id := topicID(topic); id != "" {
			ids = append(ids, "kafka "+id+"/"+group)
		}
	}
	slices.Sort(ids)
	return ids
}
