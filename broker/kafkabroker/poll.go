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

// An arrival is an element of a queue. Usually it is a record, with what its fetch said about the
// partition. If the broker has lost the end of its log, it has only truncated. That news waits in
// the queue, because it concerns the records before it, and not those after it.
type arrival struct {
	record    *kgo.Record
	topicID   kadm.TopicID
	logStart  int64 // the first offset that the broker still had
	truncated *kgo.ErrDataLoss
}

// fillQueues takes what the client library has fetched. s.pollLock and s.mu are held.
func (s *Source) fillQueues() {
	// The poll that takes the last record starts the next fetch. So its limits are set first.
	if s.client.BufferedFetchRecords() > 0 {
		s.sizer.adjust(s.client)
	}

	for !s.turns.Overfull() {
		fetches := s.client.PollRecords(nil, s.pollSize()) //nolint:staticcheck // nil: don't wait
		if len(fetches) == 0 {
			s.sizer.meter.Emptied()
			return
		}

		for _, fetch := range cutsFirst(fetches) {
			for _, topic := range fetch.Topics {
				for i := range topic.Partitions {
					s.enqueue(&topic, &topic.Partitions[i])
				}
			}
		}
	}
}

// cutsFirst moves the news of truncated logs to the front of a poll. The client library puts it
// last, behind the records that it has fetched after the cut.
func cutsFirst(fetches kgo.Fetches) kgo.Fetches {
	var cuts, others kgo.Fetches
	for _, fetch := range fetches {
		if errors.As(kgo.Fetches{fetch}.Err(), new(*kgo.ErrDataLoss)) {
			cuts = append(cuts, fetch)
		} else {
			others = append(others, fetch)
		}
	}
	return append(cuts, others...)
}

// pollSize returns how many records have about pollBytes.
func (s *Source) pollSize() int {
	records := s.client.BufferedFetchRecords()
	if records <= 0 {
		return 1
	}

	averageSize := max(0, s.client.BufferedFetchBytes())/records + turns.RecordOverhead
	return int(max(1, pollBytes/averageSize))
}

// enqueue puts the polled records of one partition into its queue. s.mu is held.
func (s *Source) enqueue(topic *kgo.FetchTopic, fetched *kgo.FetchPartition) {
	at := topicPartition{topic.Topic, fetched.Partition}
	s.sizer.meter.Taken(turns.Partition{Topic: at.topic, Number: at.partition})

	// errNoRoom is no failure: the client library fetches those records again. It also meets a
	// batch that is too large again, and the records before that one must be finished first.
	recordsComeFirst := errors.Is(fetched.Err, errRefusalDelayed) && len(fetched.Records) > 0
	failed := fetched.Err != nil && !errors.Is(fetched.Err, errNoRoom) && !recordsComeFirst
	if failed {
		s.handleFetchError(at, fetched.Err)
	}

	p := s.assigned[at]
	if p == nil || p.state != owned {
		return // the partition's next owner gets the records
	}

	// Records from the first open transaction on can't be read yet, except with ReadUncommitted.
	end := fetched.LastStableOffset
	if s.config.ReadUncommitted {
		end = fetched.HighWatermark
	}

	for _, r := range fetched.Records {
		a := arrival{record: detach(r), topicID: topic.TopicID, logStart: fetched.LogStartOffset}
		p.queue.Push(a, recordSize(r), r.Offset+1 < end)
		p.fetchedTo = r.Offset + 1
	}

	// If the broker has records and none came, other partitions have filled the fetch.
	moreAtBroker := !failed && end > max(p.fetchedTo, p.next, fetched.LogStartOffset)
	if len(fetched.Records) == 0 && moreAtBroker {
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

	case errors.Is(err, errRefusalDelayed):
		s.noteLargeBatch(s.assigned[at])

	case topicChanged(err):
		// That needs a question to the broker, which rejoinRecreated asks without s.mu.
		s.recheckTopics.Store(true)

	default:
		if err := s.fetchProblem(at, err); err != nil {
			s.noteError(err)
		}
	}
}

// noteLargeBatch lets the next fetch refuse a batch that is too large, once the messages before it
// are finished. A person who sets the offset past the batch would otherwise skip those too. And
// the client library reports a refusal only once, and not at all while the partition is paused.
// s.mu is held.
func (s *Source) noteLargeBatch(p *partition) {
	if p != nil && p.state == owned && p.queue.IsIdle() && p.unsettled == 0 && p.givenBack == 0 {
		s.sizer.delaysRefusal.Store(false)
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

	case s.config.Start == Refuse && offsetIsGone(err):
		return fmt.Errorf("yekbar/broker/kafkabroker: the broker has lost or removed messages in %s that the group %q did not get, and Start is %q: set the group's offset (yekbar rewind, or kafka-consumer-groups.sh --reset-offsets), or choose another Start: %w",
			at, s.config.Group, Refuse, err)
	}
	return problemAs(err, meaningsOf(err).receive, "fetching from %s", at)
}

// offsetIsGone reports whether a fetch failed because the log no longer has its offset.
func offsetIsGone(err error) bool {
	return errors.Is(err, kerr.OffsetOutOfRange) || errors.As(err, new(*kgo.ErrDataLoss))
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
	copied := *r
	copied.Key = bytes.Clone(r.Key)
	copied.Value = bytes.Clone(r.Value)

	copied.Headers = make([]kgo.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		copied.Headers[i] = kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)}
	}
	return &copied
}
