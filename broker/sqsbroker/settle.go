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

// A kind of operation.
type kind uint8

const (
	ack kind = iota
	nack
	extend
)

// An operation settles or extends deliveries. Deliveries with equal operations
// share a request.
type operation struct {
	kind  kind
	after time.Duration // the new visibility timeout; only for nack and extend
}

// settle asks SQS to do op to each delivery. It returns the errors of single
// deliveries by index.
func (s *Source) settle(ctx context.Context, op operation, ds []*delivery) (failed map[int]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	failed = map[int]error{}
	var answered []*string
	var bad []types.BatchResultErrorEntry
	if op.kind == ack {
		in := &sqs.DeleteMessageBatchInput{QueueUrl: &s.queue.url}
		for i, d := range ds {
			in.Entries = append(in.Entries, types.DeleteMessageBatchRequestEntry{Id: aws.String(strconv.Itoa(i)), ReceiptHandle: d.msg.ReceiptHandle})
		}
		out, err := s.client.DeleteMessageBatch(ctx, in)
		if err != nil {
			return nil, s.problem(err, "deleting %d messages of the queue %q", len(ds), s.queue.name)
		}
		for _, e := range out.Successful {
			answered = append(answered, e.Id)
		}
		bad = out.Failed
	} else {
		in := &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: &s.queue.url}
		for i, d := range ds {
			in.Entries = append(in.Entries, types.ChangeMessageVisibilityBatchRequestEntry{
				Id: aws.String(strconv.Itoa(i)), ReceiptHandle: d.msg.ReceiptHandle, VisibilityTimeout: int32(op.after / time.Second),
			})
		}
		out, err := s.client.ChangeMessageVisibilityBatch(ctx, in)
		if err != nil {
			return nil, s.problem(err, "changing the visibility of %d messages of the queue %q", len(ds), s.queue.name)
		}
		for _, e := range out.Successful {
			answered = append(answered, e.Id)
		}
		bad = out.Failed
	}
	for i := range ds {
		failed[i] = fmt.Errorf("%w: the answer of SQS doesn't mention the message", broker.ErrOutage)
	}
	for _, id := range answered {
		if i, ok := entryIndex(id, len(ds)); ok {
			delete(failed, i)
		}
	}
	for _, f := range bad {
		if i, ok := entryIndex(f.Id, len(ds)); ok {
			failed[i] = settleProblem(f)
		}
	}
	return failed, nil
}

// entryIndex returns the index that settle wrote into the ID of an entry.
func entryIndex(id *string, n int) (int, bool) {
	i, err := strconv.Atoi(aws.ToString(id))
	return i, err == nil && i >= 0 && i < n
}
