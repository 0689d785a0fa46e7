package kafkabroker

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
)

// takeReady returns deliveries: first those that are due again, then new records. If there
// are none, due says after how long to call it again.
func (s *Source) takeReady(limit int) (ds []broker.Delivery, due time.Duration, err error) {
	s.pollLock.Lock()
	defer s.pollLock.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil, 0, broker.ErrClosed
	}
	if s.pendingErr != nil {
		return nil, 0, s.takePendingErr()
	}
	var next time.Time
	room := broker.ReceiveBytes
	for _, p := range s.assigned {
		if limit == len(ds) {
			break
		}
		es, at := p.dueEntries(limit-len(ds), time.Now())
		for _, e := range es {
			if room <= 0 {
				return ds, 0, nil
			}
			room -= recordSize(e.record)
			p.redeliver--
			ds = append(ds, s.deliver(p, e))
		}
		if !at.IsZero() {
			next = earlier(next, at)
		}
	}
	ds = append(ds, s.pollClient(limit-len(ds), room)...)
	due = maxPollPause
	if !next.IsZero() {
		due = time.Until(next)
	}
	switch {
	case len(ds) == 0:
		err = s.takePendingErr()
	case errors.Is(s.pendingErr, broker.ErrOutage):
		s.pendingErr = nil // messages arrive again
	}
	return ds, due, err
}

// takePendingErr returns s.pendingErr and resets it. s.mu is held.
func (s *Source) takePendingErr() error {
	err := s.pendingErr
	s.pendingErr = nil
	return err
}

// noteError sets s.pendingErr. An outage does not replace another error: the client library
// may report many errors at once. s.mu is held.
func (s *Source) noteError(err error) {
	if s.pendingErr == nil || errors.Is(s.pendingErr, broker.ErrOutage) {
		s.pendingErr = err
	}
}

// pollClient takes the records that the client library has fetched, at most limit, until they
// have room bytes. s.pollLock and s.mu are held.
func (s *Source) pollClient(limit, room int) (ds []broker.Delivery) {
	for len(ds) < limit && room > 0 {
		// A poll has no limit in bytes. So take single records, unless all of them fit.
		n := min(limit-len(ds), int(s.client.BufferedFetchRecords()))
		if n < 1 || s.client.BufferedFetchBytes() > int64(room) {
			n = 1
		}
		fetches := s.client.PollRecords(nil, n) //nolint:staticcheck // nil: don't wait
		fetches.EachRecord(func(r *kgo.Record) { room -= recordSize(r) })
		for _, f := range fetches {
			for _, t := range f.Topics {
				for i := range t.Partitions {
					ds = append(ds, s.newDeliveries(&t, &t.Partitions[i])...)
				}
			}
		}
		if fetches.NumRecords() == 0 || len(ds) > 0 && s.pendingErr != nil {
			break
		}
	}
	return ds
}

func recordSize(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// newDeliveries makes deliveries of the records that were fetched from a partition. s.mu is
// held.
func (s *Source) newDeliveries(t *kgo.FetchTopic, f *kgo.FetchPartition) (ds []broker.Delivery) {
	at := topicPartition{t.Topic, f.Partition}
	p := s.checkFetch(s.assigned[at], at, f)
	if p == nil {
		return nil // the partition was revoked, and its new owner gets the records
	}
	if id := kadm.TopicID(t.TopicID); id != (kadm.TopicID{}) {
		p.topicID = id
	}
	control := false
	for _, r := range f.Records {
		if p.next >= 0 && r.Offset < p.next {
			p = s.restartPartition(p, noOffset)
			p.startedAt = min(p.startedAt, r.Offset)
		}
		if r.Attrs.IsControl() {
			p.addControl(r)
			control = true
		} else if e, ok := p.add(r); ok {
			ds = append(ds, s.deliver(p, e))
		}
	}
	if control && p.prefix().Offset > p.committed {
		s.requestCommit()
	}
	s.pauseIfAhead(p)
	return ds
}

// checkFetch handles a fetch's error and log start, and returns the partition for its
// records. s.mu is held.
func (s *Source) checkFetch(p *partition, at topicPartition, f *kgo.FetchPartition) *partition {
	var data *kgo.ErrDataLoss
	switch err := f.Err; {
	case err == nil:
	case errors.As(err, &data) && s.config.Start != Refuse:
		s.reportLossAsync(Loss{at.topic, at.partition, data.ConsumedTo, data.ResetTo})
		if p != nil && p.next == data.ConsumedTo {
			p = s.restartPartition(p, kgo.EpochOffset{Epoch: data.ResetToEpoch, Offset: data.ResetTo})
			p.startedAt = min(p.startedAt, data.ResetTo)
			s.requestCommit()
		}
	case topicChanged(err):
		s.recheckTopics.Store(true)
	default:
		if err := s.fetchProblem(at, err); err != nil {
			s.noteError(err)
		}
	}
	if p != nil && p.next >= 0 && f.LogStartOffset > p.next && len(f.Records) > 0 && f.Records[0].Offset >= f.LogStartOffset {
		s.reportLossAsync(Loss{at.topic, at.partition, p.next, f.LogStartOffset})
	}
	return p
}

// restartPartition loses all deliveries of a partition whose offsets went back. It returns
// a new partition that starts at an offset, or wherever the next record is. s.mu is held.
func (s *Source) restartPartition(p *partition, at kgo.EpochOffset) *partition {
	p.lose(fmt.Errorf("%w: the offsets of %s went back, because the broker lost messages or the topic was created again", broker.ErrLost, p.topicPartition))
	fresh := newPartition(p.topicPartition, p.topicID)
	fresh.markedOpen, fresh.paused, fresh.startedAt, fresh.next, fresh.settledTo = p.markedOpen, p.paused, p.startedAt, at.Offset, at
	s.assigned[p.topicPartition] = fresh
	return fresh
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

// pauseIfAhead stops fetching from a partition if MaxAhead messages have been delivered
// beyond its first unsettled one. s.mu is held.
func (s *Source) pauseIfAhead(p *partition) {
	if !p.paused && p.state == owned && len(p.window) >= s.config.MaxAhead {
		p.paused = true
		s.client.PauseFetchPartitions(map[string][]int32{p.topic: {p.partition}})
	}
}

// resumeIfRoom undoes pauseIfAhead when half of these messages are committed. s.mu is held.
func (s *Source) resumeIfRoom(p *partition) {
	if p.paused && p.state == owned && len(p.window) <= s.config.MaxAhead/2 {
		p.paused = false
		s.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.partition}})
	}
}
