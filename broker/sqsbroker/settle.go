package sqsbroker

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar/broker"
)

// maxSettlers is how many requests settle at the same time.
const maxSettlers = 8

// A kind says which method of a delivery has asked for an operation.
type kind uint8

const (
	ack kind = iota
	nack
	extend
)

// An operation settles or extends deliveries. Deliveries with equal operations
// share a request.
type operation struct {
	kind       kind
	visibility time.Duration // the new visibility timeout; only for nack and extend
}

// settleForBatcher is settle for the calls of Ack, Nack and Extend. They share the request, so it
// doesn't end with the context of any of them.
func (s *Source) settleForBatcher(op operation, deliveries []*delivery) (failed map[int]error, err error) {
	failed, err = s.settle(s.calls, op, deliveries)

	// Close has aborted the request. Like all deliveries that Close finds unsettled, these are lost.
	if err != nil && s.calls.Err() != nil {
		err = broker.ErrLost
	}
	return failed, err
}

// settle asks SQS to do op to each delivery, with one request. It returns the errors of single
// deliveries by index, or err if the whole request has failed.
func (s *Source) settle(ctx context.Context, op operation, deliveries []*delivery) (failed map[int]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	var answer batchAnswer
	if op.kind == ack {
		answer, err = s.deleteMessages(ctx, deliveries)
	} else {
		answer, err = s.changeVisibility(ctx, deliveries, op.visibility)
	}
	if err != nil {
		return nil, err
	}
	return answer.failures(len(deliveries)), nil
}

func (s *Source) deleteMessages(ctx context.Context, deliveries []*delivery) (batchAnswer, error) {
	in := &sqs.DeleteMessageBatchInput{QueueUrl: &s.queue.url}
	for i, d := range deliveries {
		in.Entries = append(in.Entries, types.DeleteMessageBatchRequestEntry{
			Id:            entryID(i),
			ReceiptHandle: d.msg.ReceiptHandle,
		})
	}

	out, err := s.client.DeleteMessageBatch(ctx, in)
	if err != nil {
		return batchAnswer{}, s.problem(err, "deleting %d messages of the queue %q", len(deliveries), s.queue.name)
	}

	answer := batchAnswer{refused: out.Failed}
	for _, entry := range out.Successful {
		answer.successful = append(answer.successful, entry.Id)
	}
	return answer, nil
}

func (s *Source) changeVisibility(ctx context.Context, deliveries []*delivery, visibility time.Duration) (batchAnswer, error) {
	in := &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: &s.queue.url}
	for i, d := range deliveries {
		in.Entries = append(in.Entries, types.ChangeMessageVisibilityBatchRequestEntry{
			Id:                entryID(i),
			ReceiptHandle:     d.msg.ReceiptHandle,
			VisibilityTimeout: int32(visibility / time.Second),
		})
	}

	out, err := s.client.ChangeMessageVisibilityBatch(ctx, in)
	if err != nil {
		return batchAnswer{}, s.problem(err, "changing the visibility of %d messages of the queue %q", len(deliveries), s.queue.name)
	}

	answer := batchAnswer{refused: out.Failed}
	for _, entry := range out.Successful {
		answer.successful = append(answer.successful, entry.Id)
	}
	return answer, nil
}

// A batchAnswer is the answer of SQS about the entries of a request that settles or extends.
type batchAnswer struct {
	successful []*string // IDs of entries
	refused    []types.BatchResultErrorEntry
}

// failures returns the errors of a request's n entries, by index.
func (a batchAnswer) failures(n int) map[int]error {
	// Each entry counts as failed until the answer says that it has succeeded.
	failed := map[int]error{}
	for i := range n {
		failed[i] = fmt.Errorf("%w: the answer of SQS doesn't mention the message", broker.ErrOutage)
	}

	for _, id := range a.successful {
		if i, ok := entryIndex(id, n); ok {
			delete(failed, i)
		}
	}

	for _, entry := range a.refused {
		if i, ok := entryIndex(entry.Id, n); ok {
			failed[i] = settleProblem(entry)
		}
	}
	return failed
}

// entryID returns the ID for the entry with this index. The answer of SQS names entries by ID.
func entryID(index int) *string { return aws.String(strconv.Itoa(index)) }

// entryIndex is the reverse of entryID. ok is false unless the index is one of n entries.
func entryIndex(id *string, n int) (index int, ok bool) {
	index, err := strconv.Atoi(aws.ToString(id))
	return index, err == nil && index >= 0 && index < n
}
