package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
)

// An acknowledgement says what happens to a record, or that there is none at some offsets.
type acknowledgement struct {
	topicIDPartition
	name        string // the topic's
	first, last int64
	kind        int8
	delivery    *shareDelivery // nil for a gap
	abandoned   bool           // the caller of Ack, Nack or Extend has stopped waiting
	err         error
	done        chan struct{} // closed when err is set
}

// Kinds of acknowledgements. The numbers are those of the protocol.
const (
	ackGap     int8 = 0
	ackAccept  int8 = 1
	ackRelease int8 = 2
	ackRenew   int8 = 4
)

// resolve ends an acknowledgement with its result. ShareSource.mu is held.
func (a *acknowledgement) resolve(err error) {
	a.err = err
	close(a.done)
	d := a.delivery
	if d == nil {
		return // the broker delivers the gap again if it did not accept this
	}
	d.pending = nil
	switch {
	case errors.Is(err, broker.ErrLost):
		d.lose()
	case err != nil:
	case a.kind == ackRenew && d.isLost:
		a.err = errLockExpired
	case a.kind == ackRenew:
		d.lockEnd = time.Now().Add(d.source.lockDuration())
		d.timer.Reset(d.source.lockDuration())
	default:
		d.settled = a.kind
		d.unreported = a.abandoned
		if !d.isLost {
			d.forget()
		}
	}
}

// ackGapAt acknowledges that there is no record at an offset. It extends a gap that ends
// before it.
func (sess *session) ackGapAt(at topicIDPartition, name string, offset int64) {
	if k := len(sess.acks); k > 0 {
		if a := sess.acks[k-1]; a.kind == ackGap && a.topicIDPartition == at && a.last == offset-1 {
			a.last = offset
			return
		}
	}
	sess.acks = append(sess.acks, &acknowledgement{topicIDPartition: at, name: name, first: offset, last: offset, kind: ackGap, done: make(chan struct{})})
}

// acknowledge sends acknowledgements, and resolves them with their results. If the broker
// refuses several for one partition together, it sends each of them alone. last ends the
// session.
func (sess *session) acknowledge(ctx context.Context, acks []*acknowledgement, last bool) error {
	s := sess.source
	s.mu.Lock()
	acks = slices.DeleteFunc(acks, func(a *acknowledgement) bool {
		late := a.delivery != nil && a.delivery.isLost
		if late {
			a.resolve(errLockExpired)
		}
		return late
	})
	request := sess.acknowledgeRequest(acks, last)
	s.mu.Unlock()
	if len(acks) == 0 && !last {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	response, err := s.client.Broker(int(sess.broker)).Request(ctx, request)
	answer, ok := response.(*kmsg.ShareAcknowledgeResponse)
	if err == nil && !ok {
		err = fmt.Errorf("the broker answered an acknowledgement with %T", response)
	}
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}
	s.mu.Lock()
	if err != nil {
		defer s.mu.Unlock()
		for _, a := range acks {
			a.resolve(fmt.Errorf("%w: the share session with broker %d ended before it answered: %w", broker.ErrLost, sess.broker, err))
		}
		return sess.restart(err)
	}
	s.clearOutage()
	sess.advance(request.ShareSessionEpoch)
	alone := sess.handleAcknowledged(acks, answer)
	s.mu.Unlock()
	for _, a := range alone {
		if err := sess.acknowledge(ctx, []*acknowledgement{a}, false); err != nil {
			return err
		}
	}
	return nil
}

func (sess *session) acknowledgeRequest(acks []*acknowledgement, last bool) *kmsg.ShareAcknowledgeRequest {
	s := sess.source
	request := kmsg.NewPtrShareAcknowledgeRequest()
	request.GroupID = &s.config.Group
	request.MemberID = &s.member
	request.ShareSessionEpoch = sess.epoch
	if last {
		request.ShareSessionEpoch = -1
	}
	slices.SortStableFunc(acks, func(a, b *acknowledgement) int { return cmp.Compare(a.first, b.first) })
	byTopic := map[kadm.TopicID]map[int32][]kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{}
	for _, a := range acks {
		batch := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
		batch.FirstOffset = a.first
		batch.LastOffset = a.last
		batch.AcknowledgeTypes = []int8{a.kind}
		request.IsRenewAck = request.IsRenewAck || a.kind == ackRenew
		if byTopic[a.topic] == nil {
			byTopic[a.topic] = map[int32][]kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{}
		}
		byTopic[a.topic][a.number] = append(byTopic[a.topic][a.number], batch)
	}
	for id, partitions := range byTopic {
		topic := kmsg.NewShareAcknowledgeRequestTopic()
		topic.TopicID = id
		for number, batches := range partitions {
			partition := kmsg.NewShareAcknowledgeRequestTopicPartition()
			partition.Partition = number
			partition.AcknowledgementBatches = batches
			topic.Partitions = append(topic.Partitions, partition)
		}
		request.Topics = append(request.Topics, topic)
	}
	return request
}

// handleAcknowledged resolves acknowledgements, and returns those that must be sent alone,
// because the broker accepts or refuses all of a partition together. ShareSource.mu is
// held.
func (sess *session) handleAcknowledged(acks []*acknowledgement, answer *kmsg.ShareAcknowledgeResponse) (alone []*acknowledgement) {
	results := map[topicIDPartition]error{}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			results[topicIDPartition{t.TopicID, p.Partition}] = withMessage(p.ErrorCode, p.ErrorMessage)
		}
	}
	count := map[topicIDPartition]int{}
	for _, a := range acks {
		count[a.topicIDPartition]++
	}
	for _, a := range acks {
		err, answered := results[a.topicIDPartition]
		switch {
		case !answered:
			a.resolve(fmt.Errorf("yekbar/broker/kafkabroker: %s: %w: %w", topicPartition{a.name, a.number}, broker.ErrOutage, errNoAnswer))
		case ackRefused(err) && count[a.topicIDPartition] > 1:
			alone = append(alone, a)
		default:
			a.resolve(sess.acknowledgeProblem(a, err))
		}
	}
	return alone
}

// acknowledgeProblem maps the error of an acknowledgement to what Ack, Nack or Extend
// returns.
func (sess *session) acknowledgeProblem(a *acknowledgement, err error) error {
	at := topicPartition{a.name, a.number}
	switch {
	case err == nil:
		return nil
	case ackRefused(err):
		return fmt.Errorf("%w: the share group %q refused the acknowledgement for %s/%d: %w", broker.ErrLost, sess.source.config.Group, at, a.first, err)
	case leaderChanged(err), topicChanged(err):
		signal(sess.source.leadersStale)
		return fmt.Errorf("%w: %s has another leader, which delivers the message again: %w", broker.ErrLost, at, err)
	}
	return problemAs(err, meaningsOf(err).settle, "share group %q: the acknowledgement for %s/%d", sess.source.config.Group, at, a.first)
}

// ackRefused reports whether the broker refuses an acknowledgement because of its records.
func ackRefused(err error) bool {
	return errors.Is(err, kerr.InvalidRecordState) || errors.Is(err, kerr.InvalidRequest)
}

var errLockExpired = fmt.Errorf("%w: its lock in the share group has expired", broker.ErrLost)
