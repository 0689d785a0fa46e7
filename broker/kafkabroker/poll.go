package kafkabroker

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker/internal/turns"
)

// The client library hands a fetch over partition by partition, and asks that broker for
// nothing until all of it is taken. So this file moves the records into a queue for each
// partition. When a queue is full, its partition is paused. The library then drops the rest of
// that partition's records, and fetches them again after it is resumed.
//
// A queued record is not in its partition's window yet, so commits know nothing of it.

// pollBytes is about how much one poll takes. A queue can exceed its share by that much.
const pollBytes = 16 << 10

// processBudget is shared by all sources, because a container limits the whole process.
var processBudget turns.Budget

// An arrival is a queued record, with what its fetch said about the partition. Or it is the
// news of a truncated log, which refers to the end of the records before it.
type arrival struct {
	record    *kgo.Record
	topicID   kadm.TopicID
	logStart  int64
	truncated *kgo.ErrDataLoss
}

// fillQueues takes what the client library has fetched. s.pollLock and s.mu are held.
func (s *Source) fillQueues() {
	if s.client.BufferedFetchRecords() > 0 {
		s.sizer.adjust(s.client) // now, because the last poll starts the next fetch
	}

	for !s.turns.Overfull() {
		fetches := s.client.PollRecords(nil, s.pollSize()) //nolint:staticcheck // nil: don't wait
		if len(fetches) == 0 {
			s.sizer.meter.Emptied()
			return
		}
		for _, f := range fetches {
			for _, t := range f.Topics {
				for i := range t.Partitions {
					s.enqueue(&t, &t.Partitions[i])
				}
			}
		}
	}
}

// pollSize returns how many records have about pollBytes.
func (s *Source) pollSize() int {
	records := s.client.BufferedFetchRecords()
	if records <= 0 {
		return 1
	}
	average := max(0, s.client.BufferedFetchBytes())/records + turns.RecordOverhead
	return int(max(1, pollBytes/average))
}

// enqueue handles what a poll has for one partition. s.mu is held.
func (s *Source) enqueue(t *kgo.FetchTopic, f *kgo.FetchPartition) {
	at := topicPartition{t.Topic, f.Partition}
	s.sizer.meter.Taken(turns.Partition{Topic: at.topic, Number: at.partition})
	failed := f.Err != nil && !errors.Is(f.Err, errNoRoom)
	if failed {
		s.handleFetchError(at, f.Err)
	}
	p := s.assigned[at]
	if p == nil || p.state != owned {
		return // the partition's new owner gets the records
	}

	end := f.LastStableOffset
	if s.config.ReadUncommitted {
		end = f.HighWatermark
	}
	for _, r := range f.Records {
		a := arrival{record: detach(r), topicID: t.TopicID, logStart: f.LogStartOffset}
		p.queue.Push(a, recordSize(r), r.Offset+1 < end)
		p.fetchedTo = r.Offset + 1
	}

	moreAtBroker := !failed && end > max(p.fetchedTo, p.next, f.LogStartOffset)
	if len(f.Records) == 0 && moreAtBroker {
		p.queue.LeftOut(time.Now())
	}
	s.pauseIfFull(p)
}

// handleFetchError handles the error of a partition, or of the group. s.mu is held.
func (s *Source) handleFetchError(at topicPartition, err error) {
	var truncated *kgo.ErrDataLoss
	switch {
	case errors.As(err, &truncated) && s.config.Start != Refuse:
		s.reportLossAsync(Loss{at.topic, at.partition, truncated.ConsumedTo, truncated.ResetTo})
		if p := s.assigned[at]; p != nil && p.state == owned {
			p.queue.Push(arrival{truncated: truncated}, 0, false)
		}
	case topicChanged(err):
		s.recheckTopics.Store(true)
	default:
		if err := s.fetchProblem(at, err); err != nil {
			s.noteError(err)
		}
	}
}

// fetchProblem maps an error of fetching to what Receive returns, or to nil if the client
// library recovers by itself.
func (s *Source) fetchProblem(at topicPartition, err error) error {
	var session *kgo.ErrGroupSession
	switch {
	case errors.Is(err, kgo.ErrClientClosed):
		return broker.ErrClosed
	case meaningsOf(err).receive == ignored:
		return nil
	case errors.As(err, &session):
		return problemAs(session.Err, meaningsOf(err).receive, "group %q", s.config.Group)
	case s.config.Start == Refuse && (errors.Is(err, kerr.OffsetOutOfRange) || errors.As(err, new(*kgo.ErrDataLoss))):
		return fmt.Errorf("yekbar/broker/kafkabroker: the broker has lost or removed messages in %s that the group %q did not get, and Start is %q: set the group's offset (yekbar rewind, or kafka-consumer-groups.sh --reset-offsets), or choose another Start: %w",
			at, s.config.Group, Refuse, err)
	}
	return problemAs(err, meaningsOf(err).receive, "fetching from %s", at)
}

// pauseIfFull stops fetching from a partition whose queue or window is full. s.mu is held.
func (s *Source) pauseIfFull(p *partition) {
	if p.queue.PauseIfFull() {
		s.client.PauseFetchPartitions(map[string][]int32{p.topic: {p.partition}})
	}
}

// resumeFetching undoes pauseIfFull for the partitions that have room again. s.mu is held.
func (s *Source) resumeFetching() {
	if resumed := s.turns.Resume(s.sizer.meter.BatchSize()); len(resumed) > 0 {
		s.client.ResumeFetchPartitions(resumed)
	}
}

// detach returns a copy of a record. The original keeps its whole batch in memory, or its
// whole fetch.
func detach(r *kgo.Record) *kgo.Record {
	c := *r
	c.Key = bytes.Clone(r.Key)
	c.Value = bytes.Clone(r.Value)
	c.Headers = make([]kgo.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		c.Headers[i] = kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)}
	}
	return &c
}
