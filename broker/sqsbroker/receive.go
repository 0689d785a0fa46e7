package sqsbroker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar/broker"
)

// received is the result of a poll.
type received struct {
	deliveries []broker.Delivery
	err        error
}

// Receive returns the messages that are in the queue, up to limit. It returns at
// most 80, and 10 of a FIFO queue. If the queue is empty, it waits for a message
// and then also returns those that have arrived with it. Only one call runs at a
// time; others wait.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/sqsbroker: Receive with limit %d: at least 1 is needed", limit)
	}

	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()

	deliveries, err := s.receive(ctx, limit)
	switch {
	case err == nil:
		return deliveries, nil
	case s.ctx.Err() != nil:
		return nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, ctx.Err()
	default:
		return nil, s.problem(err, "the queue %q", s.queue.name)
	}
}

// receive returns at least one delivery, or an error. The caller has locked s.receiving.
func (s *Source) receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	// An earlier call may have left its poll behind. That poll gets the next message, or has it
	// already, so its result comes first.
	if s.pollResult == nil {
		deliveries, err := s.receiveNow(limit)
		if err != nil || len(deliveries) > 0 {
			return deliveries, err
		}
	}

	// A poll returns nothing if no message arrives within SourceConfig.Wait.
	var deliveries []broker.Delivery
	for len(deliveries) == 0 {
		var err error
		deliveries, err = s.awaitPoll(ctx)
		if err != nil {
			return nil, err
		}
	}

	// More messages may have arrived with the first one. An error here must not hide that first
	// delivery. If the error persists, the next Receive returns it.
	if limit > 1 && s.ctx.Err() == nil {
		if more, err := s.receiveNow(limit - 1); err == nil {
			deliveries = append(deliveries, more...)
		}
	}
	return deliveries, nil
}

// receiveNow returns the messages that are in the queue, without waiting.
func (s *Source) receiveNow(limit int) ([]broker.Delivery, error) {
	first, err := s.request(s.calls, limit, 0 /* wait */, s.config.Visibility)
	if err != nil {
		return nil, err
	}

	// SQS returns at most ten messages for one request. If there are ten, there are probably more.
	// But a FIFO queue gets only one request, because its servers look through all groups for each.
	if len(first) < batchSize || isFIFO(s.queue.name) {
		return first, nil
	}

	// A request has no limit in bytes. So the largest of the first ten messages decides how many
	// fit into broker.ReceiveBytes.
	for _, d := range first {
		limit = min(limit, broker.ReceiveBytes/max(1, len(d.Raw())))
	}

	var requests sync.WaitGroup
	var more [maxReceivers - 1][]broker.Delivery
	for i := range more {
		// The first request and the i requests before this one each count as full.
		left := limit - (i+1)*batchSize
		if left <= 0 {
			break
		}

		// If an error persists, the next Receive returns it.
		requests.Go(func() {
			more[i], _ = s.request(s.calls, left, 0 /* wait */, s.config.Visibility)
		})
	}
	requests.Wait()

	return append(first, slices.Concat(more[:]...)...), nil
}

// awaitPoll starts a poll unless there is one, and waits for its result. If ctx ends first, the
// poll goes on for the next call. Cancelling it could leave a message hidden that nobody has.
func (s *Source) awaitPoll(ctx context.Context) ([]broker.Delivery, error) {
	if s.pollResult == nil {
		result := make(chan received, 1)
		s.pollResult = result
		s.polling.Go(func() {
			deliveries, err := s.poll()
			result <- received{deliveries, err}
		})
	}

	select {
	case result := <-s.pollResult:
		s.pollResult = nil
		return result.deliveries, result.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.ctx.Done():
		return nil, broker.ErrClosed
	}
}

// request makes one request for messages. ctx is never that of Receive: a message that
// SQS has already sent would stay invisible until the visibility timeout.
func (s *Source) request(ctx context.Context, limit int, wait, visibility time.Duration) ([]broker.Delivery, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+callTimeout)
	defer cancel()

	out, err := s.client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl:                    &s.queue.url,
		MaxNumberOfMessages:         int32(min(limit, batchSize)),
		WaitTimeSeconds:             int32(wait / time.Second),
		VisibilityTimeout:           int32(visibility / time.Second),
		MessageAttributeNames:       []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
	}, sendNoWait)
	if err != nil {
		return nil, err
	}
	s.couldReceive.Store(true)

	now := time.Now()
	deliveries := make([]broker.Delivery, len(out.Messages))
	for i := range out.Messages {
		deliveries[i] = s.deliver(&out.Messages[i], now)
	}
	return deliveries, nil
}
