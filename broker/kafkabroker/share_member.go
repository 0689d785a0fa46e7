package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
)

const (
	// heartbeatTimeout limits one heartbeat.
	heartbeatTimeout = 4 * time.Second
	// heartbeatRetry is the pause after a heartbeat that failed.
	heartbeatRetry = 250 * time.Millisecond
	// idleInterval is how often a member that has left the group looks whether Receive was
	// called. rejoin tells it earlier.
	idleInterval = time.Minute
)

// runMembership sends heartbeats until the source is closed. It leaves the group while
// Receive is not called. It also reads the partitions' leaders again when they are stale.
func (s *ShareSource) runMembership() {
	timer := time.NewTimer(0)
	defer timer.Stop()

	nextHeartbeat := time.Now()
	for {
		leadersStale := false
		select {
		case <-timer.C:
		case <-s.rejoin:
			nextHeartbeat = time.Now()
		case <-s.leadersStale:
			leadersStale = true
		case <-s.ctx.Done():
			return
		}

		if leadersStale {
			s.refreshLeaders()
		}

		if !time.Now().Before(nextHeartbeat) {
			if s.isIdle() {
				nextHeartbeat = time.Now().Add(s.leaveIdle())
			} else {
				nextHeartbeat = time.Now().Add(s.heartbeat())
			}
		}
		timer.Reset(time.Until(nextHeartbeat))

		// The leaders may be stale again at once. The pause limits how often they are read.
		if leadersStale {
			select {
			case <-time.After(heartbeatRetry):
			case <-s.ctx.Done():
				return
			}
		}
	}
}

// readLeaders reads the topics' IDs and the partitions' leaders.
func (s *ShareSource) readLeaders(ctx context.Context) error {
	topics, err := s.admin.ListTopics(ctx, s.config.Topics...)
	if err != nil {
		return problem(err, "the topics %q can't be read", s.config.Topics)
	}

	ids := map[kadm.TopicID]string{}
	leaders := map[topicPartition]int32{}
	for _, name := range s.config.Topics {
		topic, ok := topics[name]
		if !ok || topic.Err != nil {
			return problem(cmp.Or(topic.Err, error(kerr.UnknownTopicOrPartition)), "topic %q", name)
		}

		ids[topic.ID] = name
		for _, p := range topic.Partitions {
			leaders[topicPartition{name, p.Partition}] = p.Leader
		}
	}

	if err := s.checkStartInNewTopics(ctx, ids); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics = ids
	s.leaders = leaders
	return nil
}

// checkStartInNewTopics keeps the source out of a topic that was created again, if the cluster has
// also lost the group's settings. By default, a share group starts at a topic's end.
func (s *ShareSource) checkStartInNewTopics(ctx context.Context, ids map[kadm.TopicID]string) error {
	s.mu.Lock()
	recreated := s.topics != nil && !maps.Equal(s.topics, ids)
	s.mu.Unlock()
	if !recreated || s.config.Start != Earliest {
		return nil
	}

	group, err := readShareSettings(ctx, s.client, s.config.Group)
	if err != nil || group.start == string(Earliest) {
		return err
	}

	cure := "set it again (EnsureShareGroup, or kafka-configs.sh --entity-type groups)"
	if s.ensures {
		cure = "restart the service, which sets it again"
	}
	return fmt.Errorf("yekbar/broker/kafkabroker: %w: a topic was created again, and the share group %q would skip its first messages, because it has lost %s=%s: %s",
		broker.ErrOutage, s.config.Group, settingStart, Earliest, cure)
}

// refreshLeaders reads the leaders again, and assigns the partitions to their sessions.
func (s *ShareSource) refreshLeaders() {
	ctx, cancel := context.WithTimeout(s.ctx, heartbeatTimeout)
	defer cancel()

	err := s.readLeaders(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		err = explainDeleted(s.config.Topics, s.ensures)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.ctx.Err() == nil {
		s.noteError(classify(err, meaningsOf(err).receive))
		return
	}
	s.assignSessions()
}

// isIdle reports whether Receive was not called for so long that other members should get
// our partitions. Messages that were received stay ours.
func (s *ShareSource) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.demand == 0 && time.Since(s.lastReceive) > s.caps.Lease
}

// leaveIdle leaves the group. It returns how long runMembership may wait.
func (s *ShareSource) leaveIdle() time.Duration {
	err := s.leave(s.ctx)
	if s.ctx.Err() != nil {
		return heartbeatRetry // Close leaves the group
	}
	if err != nil {
		s.config.Logger.Warn("a source on which Receive is not called can't leave its share group; it tries again", "group", s.config.Group, "error", err)
		return heartbeatRetry
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.joined = false
	s.assigned = nil
	s.left = true
	s.assignSessions()

	// A Receive that began during the request has not signalled rejoin, because left was false.
	if s.demand > 0 {
		return 0
	}
	return idleInterval
}

// heartbeat tells the group that this member is alive, or joins it. It returns the time until the
// next heartbeat.
func (s *ShareSource) heartbeat() time.Duration {
	s.mu.Lock()
	s.left = false
	request := s.heartbeatRequest()
	s.mu.Unlock()

	ctx, cancel := context.WithTimeout(s.ctx, heartbeatTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.handleHeartbeatError(err)
		return heartbeatRetry
	}

	s.handleHeartbeat(answer)
	return max(100*time.Millisecond, time.Duration(answer.HeartbeatIntervalMillis)*time.Millisecond)
}

// heartbeatRequest returns the next heartbeat. s.mu is held.
func (s *ShareSource) heartbeatRequest() *kmsg.ShareGroupHeartbeatRequest {
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID = s.config.Group
	request.MemberID = s.member
	request.MemberEpoch = s.epoch

	// A heartbeat with the epoch 0 joins the group.
	if !s.joined {
		request.MemberEpoch = 0
		request.SubscribedTopicNames = s.config.Topics
	}
	return request
}

// handleHeartbeat takes the member's epoch and its partitions from an answer. s.mu is held.
func (s *ShareSource) handleHeartbeat(answer *kmsg.ShareGroupHeartbeatResponse) {
	s.failingSince = time.Time{}
	s.clearOutage()
	s.joined = true
	s.epoch = answer.MemberEpoch

	// An answer without an assignment says that it has not changed.
	if answer.Assignment != nil {
		s.assigned = nil
		for _, t := range answer.Assignment.TopicPartitions {
			s.assigned = append(s.assigned, assignedTopic{t.TopicID, t.Partitions})
		}
		s.assignSessions()
	}

	// A deleted topic causes no error here. It only vanishes from the assignment, and
	// refreshLeaders finds out why.
	if len(s.assigned) < len(s.config.Topics) {
		signal(s.leadersStale)
	}
}

// handleHeartbeatError handles a heartbeat that has failed. s.mu is held.
func (s *ShareSource) handleHeartbeatError(err error) {
	switch {
	case s.ctx.Err() != nil:
		// Close was called, so nobody needs the error.

	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.GroupIDNotFound):
		// The group has removed this member. The next heartbeat joins again.
		s.joined = false
		s.assigned = nil
		for _, sess := range s.sessions {
			sess.reset(fmt.Errorf("%w: the share group %q has removed this member", broker.ErrLost, s.config.Group))
		}
		s.assignSessions()

	default:
		// A short failure is normal while the group changes its coordinator. If a broker
		// can't be reached, its session reports that.
		if s.failingSince.IsZero() {
			s.failingSince = time.Now()
		}
		if meaningsOf(err).receive != outage || time.Since(s.failingSince) > heartbeatTimeout {
			s.noteRequestError(err, "share group %q", s.config.Group)
		}
	}
}

// assignSessions gives each assigned partition to the session with its leader, and starts the
// sessions that are missing. s.mu is held.
func (s *ShareSource) assignSessions() {
	byLeader := s.assignedByLeader()
	for node := range byLeader {
		if s.sessions[node] == nil && s.ctx.Err() == nil {
			sess := newSession(s, node)
			s.sessions[node] = sess
			s.goroutines.Go(sess.run)
		}
	}

	// A session without partitions stays, because it may still have unsettled deliveries.
	for node, sess := range s.sessions {
		sess.assigned = byLeader[node]
		signal(sess.wake)
	}

	// A broker that is no longer a partition's leader has released its messages.
	for at, d := range s.unsettled {
		leader, known := s.leaders[at.topicPartition]
		hasOtherLeader := known && leader >= 0 && leader != d.session.broker
		if hasOtherLeader {
			d.lose()
		}
	}
}

// assignedByLeader returns the assigned partitions of each broker, with their topics' names. If a
// partition is new, or has no leader at the moment, it is left out, and the leaders are read
// again. s.mu is held.
func (s *ShareSource) assignedByLeader() map[int32]map[topicIDPartition]string {
	byLeader := map[int32]map[topicIDPartition]string{}
	for _, topic := range s.assigned {
		name, knownTopic := s.topics[topic.id]
		for _, number := range topic.partitions {
			leader, knownPartition := s.leaders[topicPartition{name, number}]
			hasLeader := knownTopic && knownPartition && leader >= 0
			if !hasLeader {
				signal(s.leadersStale)
				continue
			}

			if byLeader[leader] == nil {
				byLeader[leader] = map[topicIDPartition]string{}
			}
			byLeader[leader][topicIDPartition{topic.id, number}] = name
		}
	}
	return byLeader
}

// leave tells the group that this member leaves.
func (s *ShareSource) leave(ctx context.Context) error {
	s.mu.Lock()
	joined := s.joined
	s.mu.Unlock()
	if !joined {
		return nil
	}

	// A heartbeat with the epoch -1 leaves the group.
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID = s.config.Group
	request.MemberID = s.member
	request.MemberEpoch = -1

	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}

	// After an outage, the group removes the member because its heartbeats are missing.
	alreadyRemoved := errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound)
	if alreadyRemoved || isOutage(err) {
		return nil
	}
	return problem(err, "leaving the share group %q; it will notice by itself", s.config.Group)
}
