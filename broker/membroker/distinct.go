package membroker

import "github.com/yekbar-go/yekbar/broker"

var _ broker.Distinct = (*source)(nil)

// QueueIDs implements broker.Distinct. Each topic is a queue.
func (s *source) QueueIDs() (ids []string) {
	for _, t := range s.topics {
		ids = append(ids, "memory "+s.broker.id+" "+t.name)
	}
	return ids
}
