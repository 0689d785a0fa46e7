package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
)

// commitTimeout limits one commit. A commit waits while the group is rebalancing.
const commitTimeout = 4 * time.Second

// requestCommit has runCommits commit the prefixes, after a commit that is running.
func (s *Source) requestCommit() { signal(s.commitNeeded) }

// runCommits commits until the source is closed. Messages that are settled during one
// commit are committed together with the next.
func (s *Source) runCommits() {
	for {
		select {
		case <-s.commitNeeded:
			// Close waits for a commit that is running, because an Ack waits for its
			// result.
			_ = s.commitPrefixes(context.WithoutCancel(s.ctx), nil) // each waiting Ack gets the error
		case <-s.ctx.Done():
			return
		}
	}
}

// A commitTarget describes the next commit of one partition.
type commitTarget struct {
	p        *partition
	offset   kgo.EpochOffset
	metadata commitMetadata
}

// commitPrefixes commits the settled prefix of each partition, unless the group has it
// already. If leaving is not nil, it does so only for these partitions, which this source is
// giving up. It answers the calls of Ack that wait for this, and returns the first error.
func (s *Source) commitPrefixes(ctx context.Context, leaving []*partition) error {
	s.commitLock.Lock()
	defer s.commitLock.Unlock()
	s.mu.Lock()
	var targets []commitTarget
	for _, p := range s.assigned {
		if leaving == nil || slices.Contains(leaving, p) {
			if t, ok := p.target(leaving != nil); ok {
				targets = append(targets, t)
			}
		}
	}
	s.mu.Unlock()
	if len(targets) == 0 {
		return nil
	}
	return s.commitTargets(ctx, targets)
}

// target returns a partition's next commit, and whether it is needed. A partition
// that this source is giving up is also committed to replace its metadata.
func (p *partition) target(leaving bool) (commitTarget, bool) {
	to := p.prefix()
	t := commitTarget{p: p, offset: to, metadata: p.openMetadata()}
	t.metadata.clean = leaving && p.nothingDeliveredAfter(to.Offset)
	return t, p.state != revoked && to.Offset >= 0 && (to.Offset > p.committed || (leaving && p.markedOpen))
}

// nothingDeliveredAfter reports whether no message at or after an offset was delivered.
func (p *partition) nothingDeliveredAfter(offset int64) bool {
	return len(p.window) == 0 || p.window[len(p.window)-1].offset < offset
}

// commitTargets commits as the current member of the group, and only for partitions that
// are still assigned when the request is made. A commit that a rebalance has delayed must
// not be sent in the name of the next generation.
func (s *Source) commitTargets(ctx context.Context, targets []commitTarget) error {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	byPartition := map[topicPartition]commitTarget{}
	for _, t := range targets {
		byPartition[t.p.topicPartition] = t
		if offsets[t.p.topic] == nil {
			offsets[t.p.topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[t.p.topic][t.p.partition] = t.offset
	}
	results := s.sendCommit(ctx, offsets, func(r *kmsg.OffsetCommitRequest) error { return s.prepareCommit(r, byPartition) })
	return s.handleResults(targets, results)
}

// sendCommit commits offsets, and returns the result of each partition. The client library
// calls prepare with the request before it sends it.
func (s *Source) sendCommit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset, prepare func(*kmsg.OffsetCommitRequest) error) map[topicPartition]error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	results := map[topicPartition]error{}
	all := func(err error) {
		for topic, partitions := range offsets {
			for n := range partitions {
				results[topicPartition{topic, n}] = err
			}
		}
	}

	// The old offset is the only trace of a loss that outlasts a kill, so losses are stored first.
	if err := s.losses.Flush(ctx); err != nil {
		all(err)
		return results
	}

	s.client.CommitOffsetsSync(kgo.PreCommitFnContext(ctx, prepare), offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			all(err)
			return
		}
		all(errNotAnswered)
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				results[topicPartition{s.topicName(t.Topic, t.TopicID), p.Partition}] = kerr.ErrorForCode(p.ErrorCode)
			}
		}
	})
	return results
}

var errNotAnswered = errors.New("the broker did not say whether it committed the offset")

// prepareCommit adds the metadata to a request. It returns errRevoked if a partition is no
// longer assigned, so that the request is not sent.
func (s *Source) prepareCommit(r *kmsg.OffsetCommitRequest, targets map[topicPartition]commitTarget) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range r.Topics {
		for i := range t.Partitions {
			target, ok := targets[topicPartition{s.topicName(t.Topic, t.TopicID), t.Partitions[i].Partition}]
			if !ok || target.p.state == revoked {
				return errRevoked
			}
			text := target.metadata.String()
			t.Partitions[i].Metadata = &text
		}
	}
	return nil
}

// handleResults updates the partitions after a commit, and returns the first error.
func (s *Source) handleResults(targets []commitTarget, results map[topicPartition]error) error {
	var first error
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range targets {
		err := s.commitProblem(t.p, results[t.p.topicPartition])
		switch {
		case err == nil:
			t.p.markedOpen = !t.metadata.clean
			t.p.noteCommitted(t.offset)
			s.unblockIfRoom(t.p)
		case errors.Is(err, errRevoked) && t.p.state != revoked:
			s.requestCommit() // another partition of the request was revoked
			continue
		case errors.Is(err, broker.ErrLost):
			s.endAssignment(t.p, err)
		default:
			t.p.answerWaiters(err, t.offset.Offset)
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// commitProblem maps the error of a commit to what Ack returns.
func (s *Source) commitProblem(p *partition, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errRevoked):
		return err
	case errors.Is(err, kerr.UnknownMemberID):
		return fmt.Errorf("the group %q refused the commit in %s: %w: %w", s.config.Group, p.topicPartition, errLostByOutage, err)
	case meaningsOf(err).settle == lost:
		return fmt.Errorf("%w: the group %q refused the commit in %s: %w", broker.ErrLost, s.config.Group, p.topicPartition, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kerr.RebalanceInProgress):
		return fmt.Errorf("yekbar/broker/kafkabroker: group %q: the commit in %s is delayed by a rebalance, or the coordinator does not answer: %w: %w",
			s.config.Group, p.topicPartition, broker.ErrOutage, err)
	}
	return problemAs(err, meaningsOf(err).settle, "group %q: the commit in %s", s.config.Group, p.topicPartition)
}
