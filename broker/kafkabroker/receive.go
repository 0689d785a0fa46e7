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

	// While a right is missing, commits are denied, and the worker may have given up an Ack. No
	// other call would then ask for that commit again.
	if s.rights.missing != nil {
		s.requestCommit()
	}

	return s.rights.receive(ctx, func() ([]broker.Delivery, error) { return s.waitForDeliveries(ctx, limit) })
}

// waitForDeliveries returns the next deliveries, or an error. s.receiving is locked.
func (s *Source) waitForDeliveries(ctx context.Context, limit int) ([]broker.Delivery, error) {
	timer := time.NewTimer(0)
	defer timer.Stop()

	pause := minPollPause
	for {
		deliveries, untilDue, err := s.takeReady(limit)
		if len(deliveries) > 0 || err != nil {
			return deliveries, err
		}

		// Nothing has arrived. The cause may be a topic that was created again, or an outage.
		if err := s.rejoinRecreated(ctx); err != nil {
			return nil, err
		}
		if err := s.probe(ctx); err != nil {
			return nil, err
		}

		timer.Reset(min(pause, max(untilDue, 0)))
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

// probe returns broker.ErrOutage if no broker answers. The client library retries silently, so
// an outage would otherwise look like an empty topic.
func (s *Source) probe(ctx context.Context) error {
	// As long as heartbeats are answered, no question is needed.
	lastAnswer := time.Unix(0, s.lastAnswer.Load())
	if time.Since(lastAnswer) < s.config.heartbeat()+time.Second {
		return nil
	}

	probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	stopWatchingClose := context.AfterFunc(s.ctx, cancel)
	defer stopWatchingClose()

	err := s.client.Ping(probeCtx)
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

// takeReady returns deliveries without waiting. If there are none, the caller must call it again
// after untilDue at the latest.
func (s *Source) takeReady(limit int) (deliveries []broker.Delivery, untilDue time.Duration, err error) {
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

	// Messages that were given back come first, because no commit can pass them.
	var nextDue time.Time
	room := broker.ReceiveBytes
	for _, p := range s.assigned {
		if len(deliveries) == limit {
			break
		}

		entries, next := p.dueEntries(limit-len(deliveries), time.Now())
		for _, e := range entries {
			if room <= 0 {
				return deliveries, 0, nil
			}
			room -= recordSize(e.record)
			p.givenBack--
			deliveries = append(deliveries, s.deliver(p, e))
		}
		if !next.IsZero() {
			nextDue = earlier(nextDue, next)
		}
	}

	deliveries = append(deliveries, s.takeNew(limit-len(deliveries), room)...)

	untilDue = maxPollPause
	if !nextDue.IsZero() {
		untilDue = time.Until(nextDue)
	}

	// The poll in takeNew may have noted an error. If there are deliveries, it waits for the next
	// call. But an outage is dropped then, because messages arrive.
	switch {
	case len(deliveries) == 0:
		err = s.takePendingErr()
	case errors.Is(s.pendingErr, broker.ErrOutage):
		s.pendingErr = nil
	}
	return deliveries, untilDue, err
}

// takePendingErr returns s.pendingErr and resets it. s.mu is held.
func (s *Source) takePendingErr() error {
	err := s.pendingErr
	s.pendingErr = nil
	return err
}

// noteError sets s.pendingErr. The client library may report many errors at once, so the first
// one that is not an outage stays. s.mu is held.
func (s *Source) noteError(err error) {
	if s.pendingErr == nil || errors.Is(s.pendingErr, broker.ErrOutage) {
		s.pendingErr = err
	}
}

// takeNew delivers records from the queues, which take turns. It stops after limit deliveries, or
// when their sizes reach room, in bytes. s.pollLock and s.mu are held.
func (s *Source) takeNew(limit, room int) (deliveries []broker.Delivery) {
	s.fillQueues()
	defer s.resumeFetching()

	// If the last fetch had no room for a partition, the others wait a moment for its records.
	if s.turns.Awaits(time.Now()) {
		return nil
	}

	// The scheduler prefers partitions with few unsettled deliveries.
	for _, p := range s.assigned {
		p.queue.Unsettled = p.unsettled
	}

	for len(deliveries) < limit && room > 0 {
		queue, next := s.turns.Next()
		if queue == nil {
			break
		}
		p := s.assigned[topicPartition{queue.Partition.Topic, queue.Partition.Number}]

		// After a truncation, unfinished messages are delivered again. They must come before new
		// records, so this call takes no more.
		if next.truncated != nil {
			s.followTruncation(p, next.truncated)
			break
		}

		p = s.followLog(p, next)
		if d := s.admit(p, next.record); d != nil {
			deliveries = append(deliveries, d)
			room -= recordSize(next.record)
			queue.Unsettled++
		}
	}
	return deliveries
}

// recordSize returns the bytes of a record's key, value and headers.
func recordSize(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// followTruncation restarts a partition whose end the broker has lost, at the offset of the cut.
// s.mu is held.
func (s *Source) followTruncation(p *partition, cut *kgo.ErrDataLoss) {
	if p.next <= cut.ResetTo {
		return // no record after the cut was delivered
	}

	oldWindow := p.window
	oldSettledTo := p.settledTo
	p = s.restartPartition(p, kgo.EpochOffset{Epoch: cut.ResetToEpoch, Offset: cut.ResetTo})
	p.startedAt = min(p.startedAt, cut.ResetTo)

	// The client library goes on at the cut. So unfinished messages before it must come again
	// from memory, and no commit may pass them.
	for _, e := range oldWindow {
		if e.offset >= cut.ResetTo {
			break
		}

		// The lost delivery still points to the old entry, so the new window gets a copy.
		kept := *e
		kept.delivery = nil
		p.window = append(p.window, &kept)
		p.settledTo = oldSettledTo
		if !kept.done {
			p.givenBack++
		}
	}

	s.requestCommit()
}

// followLog checks whether a record continues the records before it. It returns p, or its
// replacement if the offsets went back. s.mu is held.
func (s *Source) followLog(p *partition, a arrival) *partition {
	if a.topicID != (kadm.TopicID{}) {
		p.topicID = a.topicID
	}

	offset := a.record.Offset
	switch {
	case p.next < 0:
		// Any offset may come first.

	case offset < p.next:
		p = s.restartPartition(p, noOffset)
		p.startedAt = min(p.startedAt, offset)

	case p.next < a.logStart && a.logStart <= offset:
		// Compaction leaves gaps too. So a gap counts as a loss only up to the start of the log.
		s.reportLossAsync(Loss{p.topic, p.partition, p.next, a.logStart})
	}
	return p
}

// admit puts a record into its partition's window, and returns its delivery. It returns nil for
// a control record, which ends a transaction and has no message. s.mu is held.
func (s *Source) admit(p *partition, r *kgo.Record) (d *delivery) {
	if r.Attrs.IsControl() {
		// No Ack will ask for the commit of a control record.
		p.addControl(r)
		if p.window[0].done {
			s.requestCommit()
		}
	} else if e, ok := p.add(r); ok {
		d = s.deliver(p, e)
	}

	// Behind one unfinished message, the window would otherwise grow without a limit.
	if len(p.window) >= s.config.MaxAhead {
		p.queue.Blocked = true
		s.pauseIfFull(p)
	}
	return d
}

// unblockIfRoom lets a partition whose window was full deliver again, once the window has shrunk
// to half of MaxAhead. s.mu is held.
func (s *Source) unblockIfRoom(p *partition) {
	hasRoom := len(p.window) <= s.config.MaxAhead/2
	if p.queue.Blocked && p.state == owned && hasRoom {
		p.queue.Blocked = false
		signal(s.arrived)
	}
}

// restartPartition loses all deliveries of a partition whose offsets went back, and returns its
// replacement. With noOffset, the replacement starts wherever the next record is. s.mu is held.
func (s *Source) restartPartition(p *partition, start kgo.EpochOffset) *partition {
	p.lose(fmt.Errorf("%w: the offsets of %s went back, because the broker lost messages or the topic was created again", broker.ErrLost, p.topicPartition))

	// The group has not revoked the partition, so its queue and its metadata stay.
	fresh := newPartition(p.topicPartition, p.topicID)
	fresh.queue = p.queue
	fresh.fetchedTo = p.fetchedTo
	fresh.markedOpen = p.markedOpen
	fresh.startedAt = p.startedAt
	fresh.next = start.Offset
	fresh.settledTo = start

	s.assigned[p.topicPartition] = fresh
	return fresh
}
