package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
)

// Receive waits for a message, and returns those that have arrived, at most limit.
// Concurrent calls take turns. The first call joins the group.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: Receive with limit %d: at least 1 is needed", limit)
	}
	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()
	if err := s.join(); err != nil {
		return nil, err
	}
	if s.rights.missing != nil {
		s.requestCommit() // the worker may have given up an Ack whose commit was denied
	}
	return s.rights.receive(ctx, func() ([]broker.Delivery, error) { return s.waitForDeliveries(ctx, limit) })
}

// waitForDeliveries returns the next deliveries, or an error. s.receiving is locked.
func (s *Source) waitForDeliveries(ctx context.Context, limit int) ([]broker.Delivery, error) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	pause := minPollPause
	for {
		ds, due, err := s.takeReady(limit)
		if len(ds) > 0 || err != nil {
			return ds, err
		}
		if err := s.rejoinRecreated(ctx); err != nil {
			return nil, err
		}
		if err := s.probe(ctx); err != nil {
			return nil, err
		}
		timer.Reset(min(pause, max(due, 0)))
		select {
		case <-s.arrived:
			pause = minPollPause
		case <-timer.C:
			pause = min(2*pause, maxPollPause)
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.ctx.Done():
			return nil, broker.ErrClosed
		}
	}
}

// probe checks whether any broker answers. It does so only if none has answered for longer
// than the interval of heartbeats.
func (s *Source) probe(ctx context.Context) error {
	last := time.Unix(0, s.lastAnswer.Load())
	if time.Since(last) < s.config.heartbeat()+time.Second {
		return nil
	}
	probing, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	err := s.client.Ping(probing)
	switch {
	case err == nil:
		s.lastAnswer.Store(time.Now().UnixNano())
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case s.ctx.Err() != nil:
		return broker.ErrClosed
	}
	return fmt.Errorf("yekbar/broker/kafkabroker: no broker of %s answers: %w: %w", strings.Join(s.config.Brokers, ","), broker.ErrOutage, err)
}

// OnBrokerRead is called by the client library after each answer of a broker.
func (s *Source) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		s.lastAnswer.Store(time.Now().UnixNano())
	}
}

// OnFetchRecordBuffered is called by the client library when it has fetched a record.
func (s *Source) OnFetchRecordBuffered(*kgo.Record) { signal(s.arrived) }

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
	ds = append(ds, s.takeNew(limit-len(ds), room)...)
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

// takeNew delivers new records of the partitions in turns, at most limit, until they have room
// bytes. s.pollLock and s.mu are held.
func (s *Source) takeNew(limit, room int) (ds []broker.Delivery) {
	s.fillQueues()
	defer s.resumeFetching()
	if s.turns.Awaits(time.Now()) {
		return nil
	}

	for _, p := range s.assigned {
		p.queue.Unsettled = p.unsettled
	}
	for len(ds) < limit && room > 0 {
		q, a := s.turns.Next()
		if q == nil {
			break
		}
		p := s.assigned[topicPartition{q.Partition.Topic, q.Partition.Number}]
		if a.truncated != nil {
			s.followTruncation(p, a.truncated)
			break // the messages that it delivers again come before new ones
		}
		if d := s.admit(s.followLog(p, a), a.record); d != nil {
			ds = append(ds, d)
			room -= recordSize(a.record)
			q.Unsettled++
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

// followTruncation restarts a partition where the broker has cut its log. s.mu is held.
func (s *Source) followTruncation(p *partition, cut *kgo.ErrDataLoss) {
	if p.next <= cut.ResetTo {
		return
	}
	window, settledTo := p.window, p.settledTo
	p = s.restartPartition(p, kgo.EpochOffset{Epoch: cut.ResetToEpoch, Offset: cut.ResetTo})
	p.startedAt = min(p.startedAt, cut.ResetTo)

	// The client library goes on at the cut. So unfinished messages before it must come again
	// from memory, and no commit may pass them.
	for _, e := range window {
		if e.offset >= cut.ResetTo {
			break
		}
		kept := *e
		kept.delivery = nil
		p.window = append(p.window, &kept)
		p.settledTo = settledTo
		if !kept.done {
			p.redeliver++
		}
	}
	s.requestCommit()
}

// followLog checks whether a record continues those before it, and returns the partition to go
// on with. s.mu is held.
func (s *Source) followLog(p *partition, a arrival) *partition {
	if a.topicID != (kadm.TopicID{}) {
		p.topicID = a.topicID
	}
	switch offset := a.record.Offset; {
	case p.next < 0:
	case offset < p.next:
		p = s.restartPartition(p, noOffset)
		p.startedAt = min(p.startedAt, offset)
	case p.next < a.logStart && a.logStart <= offset:
		s.reportLossAsync(Loss{p.topic, p.partition, p.next, a.logStart})
	}
	return p
}

// admit puts a record into its partition's window. It returns its delivery, or nil for the
// end of a transaction. s.mu is held.
func (s *Source) admit(p *partition, r *kgo.Record) (d *delivery) {
	if r.Attrs.IsControl() {
		p.addControl(r)
		if p.window[0].done {
			s.requestCommit()
		}
	} else if e, ok := p.add(r); ok {
		d = s.deliver(p, e)
	}

	if len(p.window) >= s.config.MaxAhead {
		p.queue.Blocked = true
		s.pauseIfFull(p)
	}
	return d
}

// restartPartition loses all deliveries of a partition whose offsets went back. It returns
// a new partition that starts at an offset, or wherever the next record is. s.mu is held.
func (s *Source) restartPartition(p *partition, at kgo.EpochOffset) *partition {
	p.lose(fmt.Errorf("%w: the offsets of %s went back, because the broker lost messages or the topic was created again", broker.ErrLost, p.topicPartition))
	fresh := newPartition(p.topicPartition, p.topicID)
	fresh.queue = p.queue
	fresh.fetchedTo = p.fetchedTo
	fresh.markedOpen = p.markedOpen
	fresh.startedAt = p.startedAt
	fresh.next = at.Offset
	fresh.settledTo = at
	s.assigned[p.topicPartition] = fresh
	return fresh
}

// unblockIfRoom lets a partition that was MaxAhead messages ahead deliver again, when half of
// them are committed. s.mu is held.
func (s *Source) unblockIfRoom(p *partition) {
	if p.queue.Blocked && p.state == owned && len(p.window) <= s.config.MaxAhead/2 {
		p.queue.Blocked = false
		signal(s.arrived)
	}
}
