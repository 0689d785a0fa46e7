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

var errNotAnswered = errors.New("the broker did not say whether it committed the offset")

// requestCommit asks runCommits for a commit, and doesn't wait. If a commit is running, another
// one follows it.
func (s *Source) requestCommit() { signal(s.commitNeeded) }

// runCommits commits until the source is closed. Messages that are acknowledged during one
// commit are committed together with the next.
func (s *Source) runCommits() {
	for {
		select {
		case <-s.commitNeeded:
			// Close doesn't cancel a running commit, because calls of Ack wait for its result.
			// They also get its error, and the worker then calls Ack again.
			_ = s.commitPrefixes(context.WithoutCancel(s.ctx), nil)
		case <-s.ctx.Done():
			return
		}
	}
}

// A commitTarget describes the next commit of one partition.
type commitTarget struct {
	partition *partition
	offset    kgo.EpochOffset
	metadata  commitMetadata
}

// commitPrefixes commits the prefix of each partition, unless the group has it already. It
// answers the calls of Ack that wait for this, and returns the first error.
//
// leaving is nil for an ordinary commit. Otherwise it lists the partitions that the source is
// giving up, and only these are committed.
func (s *Source) commitPrefixes(ctx context.Context, leaving []*partition) error {
	s.commitLock.Lock()
	defer s.commitLock.Unlock()

	targets := s.neededCommits(leaving)
	if len(targets) == 0 {
		return nil
	}
	return s.commitTargets(ctx, targets)
}

// neededCommits returns the targets for commitPrefixes.
func (s *Source) neededCommits(leaving []*partition) (targets []commitTarget) {
	s.mu.Lock()
	defer s.mu.Unlock()

	isLast := leaving != nil
	for _, p := range s.assigned {
		if isLast && !slices.Contains(leaving, p) {
			continue
		}
		if target, needed := p.nextCommit(isLast); needed {
			targets = append(targets, target)
		}
	}
	return targets
}

// nextCommit returns a partition's next commit, and whether it is needed. isLast says that the
// source is giving the partition up.
func (p *partition) nextCommit(isLast bool) (target commitTarget, needed bool) {
	end := p.prefix()
	target = commitTarget{partition: p, offset: end, metadata: p.openMetadata()}
	target.metadata.clean = isLast && p.nothingDeliveredAfter(end.Offset)

	// The last commit is needed even if the offset stays, because it replaces the metadata.
	canCommit := p.state != revoked && end.Offset >= 0
	hasAdvanced := end.Offset > p.committed
	replacesMetadata := isLast && p.markedOpen
	return target, canCommit && (hasAdvanced || replacesMetadata)
}

// nothingDeliveredAfter reports whether no message at or after an offset was delivered.
func (p *partition) nothingDeliveredAfter(offset int64) bool {
	return len(p.window) == 0 || p.window[len(p.window)-1].offset < offset
}

// commitTargets sends one commit for all targets, and updates their partitions. It returns the
// first error. s.commitLock is held.
func (s *Source) commitTargets(ctx context.Context, targets []commitTarget) error {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	byPartition := map[topicPartition]commitTarget{}
	for _, target := range targets {
		at := target.partition.topicPartition
		byPartition[at] = target
		if offsets[at.topic] == nil {
			offsets[at.topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[at.topic][at.partition] = target.offset
	}

	prepare := func(request *kmsg.OffsetCommitRequest) error { return s.prepareCommit(request, byPartition) }
	results := s.sendCommit(ctx, offsets, prepare)
	return s.handleResults(targets, results)
}

// sendCommit commits offsets, and returns the result of each partition. The client library
// calls prepare with the request before it sends it. If prepare fails, nothing is sent.
func (s *Source) sendCommit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset, prepare func(*kmsg.OffsetCommitRequest) error) map[topicPartition]error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()

	results := map[topicPartition]error{}
	failAll := func(err error) {
		for topic, partitions := range offsets {
			for number := range partitions {
				results[topicPartition{topic, number}] = err
			}
		}
	}

	// The old offset is the only trace of a loss that outlasts a kill, so losses are stored first.
	if err := s.losses.Flush(ctx); err != nil {
		failAll(err)
		return results
	}

	onAnswer := func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			failAll(err)
			return
		}

		// A partition that is missing in the answer must not count as committed.
		failAll(errNotAnswered)
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				at := topicPartition{s.topicName(t.Topic, t.TopicID), p.Partition}
				results[at] = kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	s.client.CommitOffsetsSync(kgo.PreCommitFnContext(ctx, prepare), offsets, onAnswer)
	return results
}

// prepareCommit adds the metadata to a request. It returns errRevoked if the assignment of one of
// its partitions has ended.
//
// The client library holds a commit back during a rebalance, and then sends it in the name of the
// group's new generation. The broker would accept it, and overwrite the offset of the partition's
// new owner. So the assignments are checked here, just before the request is sent.
func (s *Source) prepareCommit(request *kmsg.OffsetCommitRequest, targets map[topicPartition]commitTarget) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, t := range request.Topics {
		for i := range t.Partitions {
			at := topicPartition{s.topicName(t.Topic, t.TopicID), t.Partitions[i].Partition}
			target, ok := targets[at]
			if !ok || target.partition.state == revoked {
				return errRevoked
			}

			metadata := target.metadata.String()
			t.Partitions[i].Metadata = &metadata
		}
	}
	return nil
}

// handleResults updates the partitions after a commit, and returns the first error.
func (s *Source) handleResults(targets []commitTarget, results map[topicPartition]error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	var firstErr error
	for _, target := range targets {
		p := target.partition
		err := s.commitProblem(p, results[p.topicPartition])
		switch {
		case err == nil:
			p.markedOpen = !target.metadata.clean
			p.noteCommitted(target.offset)
			s.unblockIfRoom(p)

		case errors.Is(err, errRevoked) && p.state != revoked:
			// The request was not sent, because another of its partitions was revoked. The waiters
			// of this partition stay for the next commit.
			s.requestCommit()
			continue

		case errors.Is(err, broker.ErrLost) && (topicChanged(err) || p.state == revoked):
			// The error says nothing about the present membership.
			s.endAssignment(p, err)

		case errors.Is(err, broker.ErrLost):
			// Other members may have the partitions, even if the client library hasn't noticed yet.
			s.endMembership(err)

		default:
			p.answerWaiters(err, target.offset.Offset)
		}

		if firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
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
