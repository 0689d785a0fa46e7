package natsbroker

import (
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. Creation times tell the servers apart.
func (s *Source) QueueIDs() []string { return slices.Clone(s.queueIDs) }

// Subjects returns the patterns of the subjects that the durable consumer delivers. A worker uses them
// to tell the consumer of another part of the stream from a renamed consumer.
func (s *Source) Subjects() []string { return slices.Clone(s.subjects) }

// queueIDs names the durable twice. A rewind changes its own creation time, and some users
// may not read that of the stream.
func (s snapshot) queueIDs() (ids []string) {
	for _, created := range []time.Time{s.stream.Created, s.consumer.Created} {
		if !created.IsZero() {
			ids = append(ids, fmt.Sprintf("nats %d %s/%s", created.UnixNano(), s.consumer.Stream, s.consumer.Name))
		}
	}
	return ids
}
