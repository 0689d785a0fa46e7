package kafkabroker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/kafkabroker/internal/turns"
)

// The client library calls onAssigned, onRevoked and onLost, never two of them at the same time.
// Kafka's words differ from the worker's here. A partition is revoked in an orderly rebalance, and
// lost if the membership has ended first. In both cases its unsettled deliveries get
// broker.ErrLost, which the worker calls a lost lease.

// suspectWindow is how many messages count as delivered before, if the partition's previous
// member ended without closing.
const suspectWindow = 256

var (
	// errRevoked is for the deliveries of a partition that the source has given up. It wraps
	// ErrLost, like the end of a lease at other brokers, because the consequence is the same:
	// another process may have the message, and this one can't settle it.
	errRevoked = fmt.Errorf("%w: its partition belongs to another member of the group", broker.ErrLost)
	// errLostByOutage is for partitions that were lost because no heartbeat reached the
	// group. It is an outage, too, so that no attempt of their messages is counted.
	errLostByOutage = fmt.Errorf("%w: the group got no heartbeat: %w", broker.ErrLost, broker.ErrOutage)
)

// onAssigned adds new partitions, before anything is fetched from them. The client library calls
// adjustOffsets next.
func (s *Source) onAssigned(_ context.Context, _ *kgo.Client, added map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, at := range partitionsOf(added) {
		if old := s.assigned[at]; old != nil {
			s.removePartition(old, errRevoked)
		}

		p := newPartition(at, s.topics.Load().ids[at.topic])
		p.queue = s.turns.Add(turns.Partition{Topic: at.topic, Number: at.partition})
		s.assigned[at] = p
	}

	if len(added) > 0 {
		s.assignments.Add(1)
	}
	if s.wasRemoved() {
		s.client.ForceRebalance()
	}
}

// partitionsOf returns the partitions of a map by topic.
func partitionsOf(byTopic map[string][]int32) []topicPartition {
	var all []topicPartition
	for topic, numbers := range byTopic {
		for _, number := range numbers {
			all = append(all, topicPartition{topic, number})
		}
	}
	return all
}

// onRevoked gives up partitions in an orderly way. The group waits for that, up to
// SourceConfig.Rebalance. Heartbeats continue meanwhile.
func (s *Source) onRevoked(ctx context.Context, _ *kgo.Client, removed map[string][]int32) {
	// The client library also calls onRevoked, without partitions, when a rebalance begins.
	if len(removed) == 0 {
		s.restartIfRemoved(ctx)
		return
	}

	partitions, drained := s.beginDrain(removed)
	if len(partitions) == 0 {
		return
	}

	// Each message that the worker finishes and the source commits is one duplicate fewer for
	// the next owner.
	s.waitDrained(drained)
	if err := s.commitPrefixes(context.WithoutCancel(s.ctx), partitions); err != nil {
		s.config.Logger.Warn("the last commit of revoked partitions failed; messages that were finished there will be delivered again",
			"group", s.config.Group, "partitions", partitionNames(partitions), "error", err)
	}

	s.logUncommitted(partitions)
	s.losePartitions(partitions, errRevoked)
}

// beginDrain stops the deliveries of revoked partitions, and drops their queued records. It returns
// those of the partitions that the source has. For each one with unsettled deliveries, drained has
// a channel that is closed when they are settled or lost.
func (s *Source) beginDrain(removed map[string][]int32) (partitions []*partition, drained []<-chan struct{}) {
	s.pollLock.Lock() // waits for a running poll
	defer s.pollLock.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, at := range partitionsOf(removed) {
		p := s.assigned[at]
		if p == nil {
			continue
		}
		partitions = append(partitions, p)

		if p.state == owned {
			p.state = draining
			p.queue.Close()
		}
		if p.state == draining && p.unsettled > 0 {
			p.drained = make(chan struct{})
			drained = append(drained, p.drained)
		}
	}
	return partitions, drained
}

// waitDrained waits until the channels are closed, up to SourceConfig.Drain for all together.
// Close ends the wait.
func (s *Source) waitDrained(drained []<-chan struct{}) {
	timeout := time.NewTimer(s.config.Drain)
	defer timeout.Stop()

	for _, c := range drained {
		select {
		case <-c:
		case <-timeout.C:
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// onLost gives up partitions after the membership has ended with an error. They may already
// belong to another member, so it neither waits for handlers nor commits.
func (s *Source) onLost(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
	s.pollLock.Lock()
	defer s.pollLock.Unlock()

	s.mu.Lock()
	var partitions []*partition
	for _, at := range partitionsOf(removed) {
		if p := s.assigned[at]; p != nil {
			partitions = append(partitions, p)
		}
	}
	hadStarted := slices.ContainsFunc(partitions, func(p *partition) bool { return p.markedOpen })
	s.mu.Unlock()

	// The client library also calls onLost if adjustOffsets has failed. That needs no warning,
	// because Receive reports it.
	if hadStarted && !adapter.StoodStill() {
		s.config.Logger.Warn("partitions were lost: the group got no heartbeat, or has removed this member",
			"group", s.config.Group, "partitions", partitionNames(partitions))
	}

	s.losePartitions(partitions, errLostByOutage)
}

// losePartitions ends the assignment of partitions, and forgets them. The error of their
// deliveries wraps why.
func (s *Source) losePartitions(partitions []*partition, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range partitions {
		s.removePartition(p, fmt.Errorf("%s of the group %q: %w", p.topicPartition, s.config.Group, why))
	}
}

// removePartition ends an assignment, and forgets it. s.mu is held.
func (s *Source) removePartition(p *partition, why error) {
	s.endAssignment(p, why)

	if s.assigned[p.topicPartition] != p {
		return // it was already removed or replaced
	}
	delete(s.assigned, p.topicPartition)

	// The client library would keep the pause for the partition's next assignment.
	if p.queue.Paused() {
		s.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.partition}})
	}
}

// endAssignment loses the deliveries of a partition, and drops its queued records. s.mu is held.
func (s *Source) endAssignment(p *partition, why error) {
	// If restartPartition has ended the assignment, its replacement uses the queue. So the queue
	// must not be closed here.
	if p.state == revoked {
		return
	}

	p.lose(why)
	p.queue.Close()
}

// partitionNames returns the sorted names of partitions, for the log.
func partitionNames(partitions []*partition) []string {
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.String()
	}
	slices.Sort(names)
	return names
}
