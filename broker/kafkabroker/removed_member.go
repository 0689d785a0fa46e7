package kafkabroker

import (
	"context"
	"slices"
)

// A member usually learns from a heartbeat that the group has removed it. The client library then
// calls onLost, and starts each partition afresh after it has joined again.
//
// If a commit is refused first, the library joins again as in an ordinary rebalance. It neither
// calls onLost nor restarts the partitions that it gets back, although another member may have had
// them meanwhile. So the source must restart them:
//
//  1. endMembership ends all assignments, and asks for a rebalance.
//  2. When that rebalance begins, onRevoked calls restartIfRemoved.
//  3. A rebalance that is running swallows the request for another one. So onAssigned asks again.

// endMembership ends all assignments, because the group has refused this member's commit. The
// partitions stay in s.assigned until the client library gives them up too. s.mu is held.
func (s *Source) endMembership(why error) {
	for _, p := range s.assigned {
		s.endAssignment(p, why)
	}
	s.client.ForceRebalance()
}

// wasRemoved reports whether the client library still has partitions that endMembership has
// ended. Those of a deleted topic are left to rejoinRecreated. s.mu is held.
func (s *Source) wasRemoved() bool {
	for _, p := range s.assigned {
		if p.state == revoked && !topicChanged(p.lostErr) {
			return true
		}
	}
	return false
}

// restartIfRemoved has the client library forget its partitions after endMembership. It assigns
// them again, at the group's offsets. Call it only at the beginning of a rebalance. At other times
// the library may be reading offsets, and would then start a partition twice.
func (s *Source) restartIfRemoved(ctx context.Context) {
	s.mu.Lock()
	removed := s.wasRemoved()
	all := map[string][]int32{}
	for at := range s.assigned {
		all[at.topic] = append(all[at.topic], at.partition)
	}
	s.mu.Unlock()
	if !removed {
		return
	}

	s.onLost(ctx, s.client, all)

	// The library forgets the topics' IDs too, so no fetch would show a topic that was created again.
	s.recheckTopics.Store(true)

	topics := slices.Clone(s.config.Topics) // the library sorts them
	s.client.PurgeTopicsFromConsuming(topics...)
	s.client.AddConsumeTopics(topics...)
}
