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

// suspectWindow is how many messages count as delivered before, if the partition's previous
// member ended without closing.
const suspectWindow = 256

var (
	errRevoked = fmt.Errorf("%w: its partition belongs to another member of the group", broker.ErrLost)
	// errLostByOutage is for partitions that were lost because no heartbeat reached the
	// group. It is an outage, too, so that no attempt of their messages is counted.
	errLostByOutage = fmt.Errorf("%w: the group got no heartbeat: %w", broker.ErrLost, broker.ErrOutage)
)

// onAssigned adds new partitions, before anything is fetched from them.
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
}

// partitionsOf returns the partitions of a map by topic.
func partitionsOf(m map[string][]int32) []topicPartition {
	var all []topicPartition
	for topic, partitions := range m {
		for _, n := range partitions {
			all = append(all, topicPartition{topic, n})
		}
	}
	return all
}

// onRevoked gives up partitions in an orderly way. It waits up to SourceConfig.Drain for
// running handlers, and commits what they finish. The other deliveries are lost. Heartbeats
// continue meanwhile.
func (s *Source) onRevoked(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
	s.pollLock.Lock() // waits for a running poll
	s.mu.Lock()
	var ps []*partition
	var drained []<-chan struct{}
	for _, at := range partitionsOf(removed) {
		p := s.assigned[at]
		if p == nil {
			continue
		}
		ps = append(ps, p)
		if p.state == owned {
			p.state = draining
			p.queue.Close()
		}
		if p.state == draining && p.unsettled > 0 {
			p.drained = make(chan struct{})
			drained = append(drained, p.drained)
		}
	}
	s.mu.Unlock()
	s.pollLock.Unlock()
	if len(ps) == 0 {
		return
	}
	s.waitDrained(drained)
	if err := s.commitPrefixes(context.WithoutCancel(s.ctx), ps); err != nil {
		s.config.Logger.Warn("the last commit of revoked partitions failed; messages that were finished there will be delivered again",
			"group", s.config.Group, "partitions", partitionNames(ps), "error", err)
	}
	s.logUncommitted(ps)
	s.losePartitions(ps, errRevoked)
}

// waitDrained waits until the channels are closed, up to SourceConfig.Drain.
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

// onLost gives up partitions that already belong to another member.
func (s *Source) onLost(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
	s.pollLock.Lock()
	defer s.pollLock.Unlock()
	s.mu.Lock()
	var ps []*partition
	for _, at := range partitionsOf(removed) {
		if p := s.assigned[at]; p != nil {
			ps = append(ps, p)
		}
	}
	started := slices.ContainsFunc(ps, func(p *partition) bool { return p.markedOpen })
	s.mu.Unlock()

	// The client library also calls this if adjustOffsets has failed. Receive reports that.
	if started && !adapter.StoodStill() {
		s.config.Logger.Warn("partitions were lost: the group got no heartbeat, or has removed this member",
			"group", s.config.Group, "partitions", partitionNames(ps))
	}
	s.losePartitions(ps, errLostByOutage)
}

// losePartitions ends the assignment of partitions, with why as the reason.
func (s *Source) losePartitions(ps []*partition, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range ps {
		s.removePartition(p, fmt.Errorf("%s of the group %q: %w", p.topicPartition, s.config.Group, why))
	}
}

// removePartition ends an assignment, and forgets it. s.mu is held.
func (s *Source) removePartition(p *partition, why error) {
	s.endAssignment(p, why)
	if s.assigned[p.topicPartition] != p {
		return
	}
	delete(s.assigned, p.topicPartition)

	// The client library would keep the pause for the partition's next assignment.
	if p.queue.Paused() {
		s.client.ResumeFetchPartitions(map[string][]int32{p.topic: {p.partition}})
	}
}

// endAssignment loses the deliveries and the queued records of a partition. s.mu is held.
func (s *Source) endAssignment(p *partition, why error) {
	if p.state == revoked {
		return // after restartPartition, the queue belongs to its successor
	}
	p.lose(why)
	p.queue.Close()
}

func partitionNames(ps []*partition) []string {
	all := make([]string, len(ps))
	for i, p := range ps {
		all[i] = p.String()
	}
	slices.Sort(all)
	return all
}
