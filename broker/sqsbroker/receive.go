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

// received is the result of a request for messages.
type received struct {
	ds  []broker.Delivery
	err error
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
	ds, err := s.receive(ctx, limit)
	switch {
	case err == nil:
		return ds, nil
	case s.ctx.Err() != nil:
		return nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, s.problem(err, "the queue %q", s.queue.name)
}

// receive is Receive with s.receiving locked.
func (s *Source) receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if s.waiting == nil { // otherwise a request is already waiting for the next message
		ds, err := s.receiveNow(limit)
		if err != nil || len(ds) > 0 {
			return ds, err
		}
	}
	for {
		ds, err := s.receiveOne(ctx)
		if err != nil {
			return nil, err
		}
		if len(ds) == 0 {
			continue // no message arrived within Config.Wait
		}
		if limit > 1 && s.ctx.Err() == nil {
			more, err := s.receiveNow(limit - 1)
			if err != nil {
				return ds, nil //nolint:nilerr // if the error persists, the next Receive returns it
			}
			ds = append(ds, more...)
		}
		return ds, nil
	}
}

// receiveNow returns the messages that are in the queue, without waiting. SQS
// returns at most ten for one request. If there are ten, there are probably more,
// and several requests run at the same time. For a FIFO queue there is only one,
// because its servers look through all groups for each request.
//
// A request has no limit in bytes. So the largest of the first ten messages decides how
// many more fit into broker.ReceiveBytes.
func (s *Source) receiveNow(limit int) ([]broker.Delivery, error) {
	ds, err := s.request(s.calls, limit, 0, s.config.Visibility)
	if err != nil || len(ds) < batchSize || isFIFO(s.queue.name) {
		return ds, err
	}
	for _, d := range ds {
		limit = min(limit, broker.ReceiveBytes/max(1, len(d.Raw())))
	}
	var (
		calls sync.WaitGroup
		more  [maxReceivers - 1][]broker.Delivery
	)
	for i := range more {
		left := limit - (i+1)*batchSize
		if left <= 0 {
			break
		}
		calls.Go(func() {
			// If an error persists, the next Receive returns it.
			more[i], _ = s.request(s.calls, left, 0, s.config.Visibility)
		})
	}
	calls.Wait()
	return append(ds, slices.Concat(more[:]...)...), nil
}

// receiveOne waits for one message. If ctx ends first, the request goes on for the
// next call. Otherwise its message would stay invisible until the visibility
// timeout.
func (s *Source) receiveOne(ctx context.Context) ([]broker.Delivery, error) {
	if s.waiting == nil {
		result := make(chan received, 1)
		s.waiting = result
		s.requests.Go(func() {
			ds, err := s.poll()
			result <- received{ds, err}
		})
	}
	select {
	case w := <-s.waiting:
		s.waiting = nil
		return w.ds, w.err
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
	ds := make([]broker.Delivery, len(out.Messages))
	for i := range out.Messages {
		ds[i] = s.deliver(&out.Messages[i], now)
	}
	return ds, nil
}
