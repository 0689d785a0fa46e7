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

// An acknowledgement accepts or releases one record, or renews its lock. Or it tells the broker
// of a gap: offsets that have no record.
type acknowledgement struct {
	topicIDPartition
	topicName   string
	first, last int64 // offsets; they differ only for a gap
	kind        int8
	delivery    *shareDelivery // nil for a gap

	abandoned bool // the caller of Ack, Nack or Extend has stopped waiting
	err       error
	done      chan struct{} // closed when err is set
}

// Kinds of acknowledgements. The numbers are those of the protocol.
const (
	ackGap     int8 = 0
	ackAccept  int8 = 1
	ackRelease int8 = 2
	ackRenew   int8 = 4
)

// An ackBatch is one acknowledgement in a request.
type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

var errLockExpired = fmt.Errorf("%w: its lock in the share group has expired", broker.ErrLost)

// resolve ends an acknowledgement with its result, and updates its delivery. ShareSource.mu is
// held, so the waiting call reads the result only afterwards.
func (a *acknowledgement) resolve(err error) {
	a.err = err
	close(a.done)

	// Nobody waits for a gap. If its acknowledgement has failed, the broker delivers it again.
	d := a.delivery
	if d == nil {
		return
	}
	d.pending = nil

	switch {
	case errors.Is(err, broker.ErrLost):
		d.lose()

	case err != nil:
		// The delivery stays unsettled, and the caller may try again.

	case a.kind == ackRenew && d.isLost:
		// The renewal came too late: Lost is closed, and can't be opened again.
		a.err = errLockExpired

	case a.kind == ackRenew:
		d.lockEnd = time.Now().Add(d.source.lockDuration())
		d.timer.Reset(d.source.lockDuration())

	default:
		// The broker's confirmation counts, even if the delivery was lost while the request ran.
		d.settled = a.kind
		d.unreported = a.abandoned
		if !d.isLost {
			d.forget()
		}
	}
}

// ackGapAt acknowledges that there is no record at an offset. If the last waiting acknowledgement
// is a gap that ends just before it, that gap grows. ShareSource.mu is held.
func (sess *session) ackGapAt(at topicIDPartition, topicName string, offset int64) {
	if len(sess.acks) > 0 {
		previous := sess.acks[len(sess.acks)-1]
		continuesGap := previous.kind == ackGap && previous.topicIDPartition == at && previous.last == offset-1
		if continuesGap {
			previous.last = offset
			return
		}
	}

	sess.acks = append(sess.acks, &acknowledgement{
		topicIDPartition: at,
		topicName:        topicName,
		first:            offset,
		last:             offset,
		kind:             ackGap,
		done:             make(chan struct{}),
	})
}

// acknowledge sends acknowledgements, and resolves them with their results. With endSession, the
// request also ends the session. It returns an error only if a whole request has failed.
func (sess *session) acknowledge(ctx context.Context, acks []*acknowledgement, endSession bool) error {
	s := sess.source
	s.mu.Lock()
	acks = dropLost(acks)
	request := sess.acknowledgeRequest(acks, endSession)
	s.mu.Unlock()
	if len(acks) == 0 && !endSession {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	answer, err := sess.sendAcknowledge(ctx, request)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, a := range acks {
			a.resolve(fmt.Errorf("%w: the share session with broker %d ended before it answered: %w", broker.ErrLost, sess.broker, err))
		}
		return sess.restart(err)
	}

	s.mu.Lock()
	s.clearOutage()
	sess.advance(request.ShareSessionEpoch)
	sendAlone := sess.handleAcknowledged(acks, answer)
	s.mu.Unlock()

	for _, a := range sendAlone {
		if err := sess.acknowledge(ctx, []*acknowledgement{a}, false); err != nil {
			return err
		}
	}
	return nil
}

// dropLost fails the acknowledgements of lost deliveries, and returns the others. The broker may
// have delivered such a record again, and the acknowledgement would settle that delivery.
// ShareSource.mu is held.
func dropLost(acks []*acknowledgement) []*acknowledgement {
	return slices.DeleteFunc(acks, func(a *acknowledgement) bool {
		isLate := a.delivery != nil && a.delivery.isLost
		if isLate {
			a.resolve(errLockExpired)
		}
		return isLate
	})
}

// acknowledgeRequest sorts acks by offset, and returns their request. ShareSource.mu is held.
func (sess *session) acknowledgeRequest(acks []*acknowledgement, endSession bool) *kmsg.ShareAcknowledgeRequest {
	s := sess.source
	request := kmsg.NewPtrShareAcknowledgeRequest()
	request.GroupID = &s.config.Group
	request.MemberID = &s.member
	request.ShareSessionEpoch = sess.epoch
	if endSession {
		request.ShareSessionEpoch = -1
	}

	// The protocol wants the batches of a partition in the order of their offsets.
	slices.SortStableFunc(acks, func(a, b *acknowledgement) int { return cmp.Compare(a.first, b.first) })

	byTopic := map[kadm.TopicID]map[int32][]ackBatch{}
	for _, a := range acks {
		batch := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
		batch.FirstOffset = a.first
		batch.LastOffset = a.last
		batch.AcknowledgeTypes = []int8{a.kind}
		if a.kind == ackRenew {
			request.IsRenewAck = true
		}

		if byTopic[a.topic] == nil {
			byTopic[a.topic] = map[int32][]ackBatch{}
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

// sendAcknowledge sends a request to the session's broker. The error is that of the whole
// request. Those of single partitions are in the answer.
func (sess *session) sendAcknowledge(ctx context.Context, request *kmsg.ShareAcknowledgeRequest) (*kmsg.ShareAcknowledgeResponse, error) {
	response, err := sess.source.client.Broker(int(sess.broker)).Request(ctx, request)
	if err != nil {
		return nil, err
	}

	answer, ok := response.(*kmsg.ShareAcknowledgeResponse)
	if !ok {
		return nil, fmt.Errorf("the broker answered an acknowledgement with %T", response)
	}
	return answer, withMessage(answer.ErrorCode, answer.ErrorMessage)
}

// handleAcknowledged resolves acknowledgements with the broker's answer. It returns those that
// must be sent again, each in a request of its own. ShareSource.mu is held.
func (sess *session) handleAcknowledged(acks []*acknowledgement, answer *kmsg.ShareAcknowledgeResponse) (sendAlone []*acknowledgement) {
	results := map[topicIDPartition]error{}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			results[topicIDPartition{t.TopicID, p.Partition}] = withMessage(p.ErrorCode, p.ErrorMessage)
		}
	}

	acksPerPartition := map[topicIDPartition]int{}
	for _, a := range acks {
		acksPerPartition[a.topicIDPartition]++
	}

	for _, a := range acks {
		err, answered := results[a.topicIDPartition]
		switch {
		case !answered:
			a.resolve(fmt.Errorf("yekbar/broker/kafkabroker: %s: %w: %w", topicPartition{a.topicName, a.number}, broker.ErrOutage, errNoAnswer))

		case ackRefused(err) && acksPerPartition[a.topicIDPartition] > 1:
			// The broker accepts or refuses all acknowledgements of a partition together. So
			// another record may be the cause.
			sendAlone = append(sendAlone, a)

		default:
			a.resolve(sess.acknowledgeProblem(a, err))
		}
	}
	return sendAlone
}

// acknowledgeProblem maps the error of an acknowledgement to what Ack, Nack or Extend
// returns.
func (sess *session) acknowledgeProblem(a *acknowledgement, err error) error {
	at := topicPartition{a.topicName, a.number}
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
