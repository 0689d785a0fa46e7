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
// Receive is not called.
func (s *ShareSource) runMembership() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	due := time.Now() // of the next heartbeat
	for {
		readLeaders := false
		select {
		case <-timer.C:
		case <-s.rejoin:
			due = time.Now()
		case <-s.leadersStale:
			readLeaders = true
		case <-s.ctx.Done():
			return
		}
		if readLeaders {
			s.refreshLeaders()
		}
		if !time.Now().Before(due) {
			if s.isIdle() {
				due = time.Now().Add(s.leaveIdle())
			} else {
				due = time.Now().Add(s.heartbeat())
			}
		}
		timer.Reset(time.Until(due))
		if readLeaders { // limits how often they are read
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
	ids, leaders := map[kadm.TopicID]string{}, map[topicPartition]int32{}
	for _, name := range s.config.Topics {
		t, ok := topics[name]
		if !ok || t.Err != nil {
			return problem(cmp.Or(t.Err, error(kerr.UnknownTopicOrPartition)), "topic %q", name)
		}
		ids[t.ID] = name
		for _, p := range t.Partitions {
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

	g, err := readShareSettings(ctx, s.client, s.config.Group)
	if err != nil || g.start == string(Earliest) {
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

// leaveIdle leaves the group, and returns when to look again.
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
	if s.demand > 0 {
		return 0
	}
	return idleInterval
}

// heartbeat tells the group that this member is alive, or joins it. The answer has the
// partitions that are assigned to us. It returns when the next heartbeat is due.
func (s *ShareSource) heartbeat() time.Duration {
	s.mu.Lock()
	s.left = false
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID = s.config.Group
	request.MemberID = s.member
	request.MemberEpoch = s.epoch
	if !s.joined {
		request.MemberEpoch = 0
		request.SubscribedTopicNames = s.config.Topics
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(s.ctx, heartbeatTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
	case s.ctx.Err() != nil:
		return heartbeatRetry
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.GroupIDNotFound):
		s.joined = false
		s.assigned = nil
		for _, sess := range s.sessions {
			sess.reset(fmt.Errorf("%w: the share group %q has removed this member", broker.ErrLost, s.config.Group))
		}
		s.assignSessions()
		return heartbeatRetry
	default:
		// A short failure is normal while the group changes its coordinator. If a broker
		// can't be reached, its session reports that.
		if s.failingSince.IsZero() {
			s.failingSince = time.Now()
		}
		if meaningsOf(err).receive != outage || time.Since(s.failingSince) > heartbeatTimeout {
			s.noteRequestError(err, "share group %q", s.config.Group)
		}
		return heartbeatRetry
	}
	s.failingSince = time.Time{}
	s.clearOutage()
	s.joined = true
	s.epoch = answer.MemberEpoch
	if answer.Assignment != nil {
		s.assigned = nil
		for _, t := range answer.Assignment.TopicPartitions {
			s.assigned = append(s.assigned, assignedTopic{t.TopicID, t.Partitions})
		}
		s.assignSessions()
	}
	if len(s.assigned) < len(s.config.Topics) { // a deleted topic only leaves the assignment
		signal(s.leadersStale)
	}
	return max(100*time.Millisecond, time.Duration(answer.HeartbeatIntervalMillis)*time.Millisecond)
}

// assignSessions gives each assigned partition to the session with its leader. s.mu is
// held.
func (s *ShareSource) assignSessions() {
	wants := map[int32]map[topicIDPartition]string{}
	for _, t := range s.assigned {
		name, known := s.topics[t.id]
		for _, number := range t.partitions {
			leader, has := s.leaders[topicPartition{name, number}]
			if !known || !has || leader < 0 {
				signal(s.leadersStale) // the partition is new, or has no leader at the moment
				continue
			}
			if wants[leader] == nil {
				wants[leader] = map[topicIDPartition]string{}
			}
			wants[leader][topicIDPartition{t.id, number}] = name
		}
	}
	for node := range wants {
		if s.sessions[node] == nil && s.ctx.Err() == nil {
			sess := newSession(s, node)
			s.sessions[node] = sess
			s.goroutines.Go(sess.run)
		}
	}
	for node, sess := range s.sessions {
		sess.assigned = wants[node]
		signal(sess.wake)
	}
	for at, d := range s.unsettled { // a broker that is no longer the leader has released its messages
		if leader, has := s.leaders[at.topicPartition]; has && leader >= 0 && leader != d.session.broker {
			d.lose()
		}
	}
}

// leave tells the group that this member leaves.
func (s *ShareSource) leave(ctx context.Context) error {
	s.mu.Lock()
	joined := s.joined
	s.mu.Unlock()
	if !joined {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID = s.config.Group
	request.MemberID = s.member
	request.MemberEpoch = -1
	answer, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound) || isOutage(err) {
		return nil // the group has removed this member, or will do so
	}
	return problem(err, "leaving the share group %q; it will notice by itself", s.config.Group)
}
