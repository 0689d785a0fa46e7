package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A sender is a client of the client library that sends messages. The client reads the ID
// and the limit of a topic only once. When one of them has changed, a new sender replaces
// it. Having the client forget the topic would not be safe: it would number its batches
// from the start, and the broker could take one for a repeat and confirm it without storing
// it.
type sender struct {
	client *kgo.Client
	close  func()         // closes client, once
	calls  sync.WaitGroup // running calls of send

	mu     sync.Mutex
	limits map[string]int // by topic: the limit that the client uses
}

var errUnconfirmed = fmt.Errorf("%w: a broker has not confirmed messages in time", broker.ErrOutage)

func (p *Publisher) newSender() (*sender, error) {
	s := &sender{limits: map[string]int{}}
	options := append([]kgo.Opt{
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return int32(s.limit(topic, p.limits.cachedLimit(topic))) }),
		kgo.ProducerBatchCompression(compressions[p.config.Compression]),
		kgo.RecordPartitioner(p.config.Partitioner.forClient()),
		kgo.RecordDeliveryTimeout(p.config.Timeout),
		// When Publish returns, nothing may be left that the client would still send. A
		// message whose result is unknown has failed, and may have been stored.
		kgo.AllowIdempotentProduceCancellation(),
		kgo.UnknownTopicRetries(1),
		kgo.BrokerMaxWriteBytes(1 << 30),
	}, p.config.Options...)
	client, err := connect(p.config.Brokers, options)
	s.client = client
	s.close = sync.OnceFunc(client.Close)
	return s, err
}

// limit returns the limit that the client uses for a topic. The first call sets it.
func (s *sender) limit(topic string, current int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.limits[topic] == 0 {
		s.limits[topic] = current
	}
	return s.limits[topic]
}

// send sends the records with the given indexes together, and puts their results into errs.
// It returns the sender that it used.
func (p *Publisher) send(ctx context.Context, rs []*kgo.Record, which []int, errs []error) *sender {
	p.mu.Lock()
	s := p.sender
	s.calls.Add(1)
	p.mu.Unlock()
	defer s.calls.Done()

	// Only closing the client ends the wait for a request that was sent.
	defer abortAfter(ctx, func() {
		if p.replaceSender(s) == nil {
			s.close()
		}
	})()

	var sent sync.WaitGroup
	for _, i := range which {
		r := *rs[i] // a copy, because the client library changes it
		sent.Add(1)
		s.client.Produce(ctx, &r, func(_ *kgo.Record, err error) {
			if errors.Is(err, kgo.ErrClientClosed) {
				err = errUnconfirmed
			}
			errs[i] = err
			sent.Done()
		})
	}
	sent.Wait()
	return s
}

// retryRefused sends refused messages again: with a new sender if their topic has changed,
// and then one by one, because a broker refuses a whole batch for one message.
func (p *Publisher) retryRefused(ctx context.Context, by *sender, rs []*kgo.Record, errs []error) {
	which := refusedMessages(errs)
	if len(which) > 0 && p.senderOutdated(ctx, by, rs, which, errs) && p.replaceSender(by) == nil {
		p.send(ctx, rs, which, errs)
		which = refusedMessages(errs)
	}
	if len(which) > 1 {
		sendOneByOne(which, errs, func(i int) { p.send(ctx, rs, []int{i}, errs) })
	}
}

// sendOneByOne finds out which of the refused messages the broker refuses alone. After an
// outage it sends no more, and that outage is the result of the remaining messages.
func sendOneByOne(which []int, errs []error, send func(i int)) {
	var stopped error
	for _, i := range which {
		switch {
		case topicChanged(errs[i]):
		case stopped != nil:
			errs[i] = stopped
		default:
			send(i)
			if errs[i] != nil && meaningsOf(errs[i]).publish == outage {
				stopped = errs[i]
			}
		}
	}
}

// refusedMessages returns the indexes of the messages that a broker or the client library
// refused.
func refusedMessages(errs []error) (which []int) {
	for i, err := range errs {
		if err != nil && !yekbar.IsPermanent(err) && (topicChanged(err) || meaningsOf(err).publish == permanent) {
			which = append(which, i)
		}
	}
	return which
}

// senderOutdated reports whether a topic of the refused messages has changed since the
// sender read it.
func (p *Publisher) senderOutdated(ctx context.Context, s *sender, rs []*kgo.Record, which []int, errs []error) bool {
	asked := map[string]bool{}
	for _, i := range which {
		topic := rs[i].Topic
		if asked[topic] {
			continue
		}
		asked[topic] = true
		if topicChanged(errs[i]) {
			if _, err := readTopics(ctx, p.admin, []string{topic}); err == nil {
				return true
			}
			continue
		}
		if limit, err := p.limits.topicLimit(ctx, topic, 0); err == nil && limit != s.limit(topic, limit) {
			return true
		}
	}
	return false
}

// replaceSender creates a new sender, unless another call has done so.
func (p *Publisher) replaceSender(old *sender) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sender != old {
		return nil
	}
	fresh, err := p.newSender()
	if err != nil {
		return err
	}
	p.sender = fresh
	p.retiring.Go(func() {
		old.calls.Wait()
		old.close()
	})
	return nil
}
