package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A sender is a client of the client library that sends messages. The client reads the ID and
// the limit of a topic only once. When one of them has changed, a new sender replaces it.
//
// Having the client forget the topic would not be safe. It would number its batches from the
// start. The broker could then take a batch for a repetition, and confirm it without storing it.
type sender struct {
	client  *kgo.Client
	close   func()         // closes client, once
	calls   sync.WaitGroup // running calls of send
	hangUps hangUpWatch

	mu     sync.Mutex
	limits map[string]int // by topic: the limit that the client uses
}

// errUnconfirmed is for messages whose sender was closed while they waited for a confirmation.
var errUnconfirmed = fmt.Errorf("%w: a broker has not confirmed messages in time", broker.ErrOutage)

func (p *Publisher) newSender() (*sender, error) {
	s := &sender{limits: map[string]int{}}
	batchLimit := func(topic string) int32 {
		return int32(s.limit(topic, p.limits.cachedLimit(topic)))
	}

	options := append([]kgo.Opt{
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchMaxBytesFn(batchLimit),
		kgo.ProducerBatchCompression(compressions[p.config.Compression]),
		kgo.RecordPartitioner(p.config.Partitioner.forClient()),
		kgo.RecordDeliveryTimeout(p.config.Timeout),
		// When Publish returns, nothing may be left that the client would still send. A
		// message whose result is unknown has failed, and may have been stored.
		kgo.AllowIdempotentProduceCancellation(),
		kgo.UnknownTopicRetries(1),
		kgo.BrokerMaxWriteBytes(1 << 30),
		kgo.WithHooks(&s.hangUps),
	}, p.config.Options...)

	client, err := connect(p.config.Brokers, options)
	s.client = client
	s.close = sync.OnceFunc(client.Close)
	return s, err
}

// limit returns the limit that the client uses for a topic. The first call sets it to current.
func (s *sender) limit(topic string, current int) int {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.limits[topic] == 0 {
		s.limits[topic] = current
	}
	return s.limits[topic]
}

// send sends the records with the given indexes together, waits for their results, and puts them
// into errs. It returns the sender that it used.
func (p *Publisher) send(ctx context.Context, records []*kgo.Record, indexes []int, errs []error) *sender {
	// The call is counted under the lock, so that replaceSender's goroutine waits for it.
	p.mu.Lock()
	s := p.sender
	s.calls.Add(1)
	p.mu.Unlock()
	defer s.calls.Done()

	// Only closing the client ends the wait for a request that was sent. That also fails the
	// messages of other calls that use this sender. Later calls get a new one.
	stopAbort := abortAfter(ctx, func() {
		if p.replaceSender(s) == nil {
			s.close()
		}
	})
	defer stopAbort()

	began := time.Now()
	var unanswered sync.WaitGroup
	for _, i := range indexes {
		// The client library changes the record, which may have to be sent again. So it gets a copy.
		record := *records[i]

		unanswered.Add(1)
		s.client.Produce(ctx, &record, func(_ *kgo.Record, err error) {
			if errors.Is(err, kgo.ErrClientClosed) {
				err = errUnconfirmed
			}
			errs[i] = err
			unanswered.Done()
		})
	}

	unanswered.Wait()
	s.markHangUps(ctx, began, indexes, errs)
	return s
}

// retryRefused sends refused messages again, and updates their results in errs.
func (p *Publisher) retryRefused(ctx context.Context, usedSender *sender, records []*kgo.Record, errs []error) {
	refused := refusedMessages(errs)
	if len(refused) == 0 {
		return
	}

	// If a topic has a new ID or a new limit, a new sender may succeed.
	if p.senderOutdated(ctx, usedSender, records, refused, errs) {
		if err := p.replaceSender(usedSender); err == nil {
			p.send(ctx, records, refused, errs)
			refused = refusedMessages(errs)
		}
	}

	// A broker refuses a whole batch for one bad message. The others must not fail with it.
	if len(refused) > 1 {
		sendOneByOne(refused, errs, func(i int) { p.send(ctx, records, []int{i}, errs) })
	}
}

// sendOneByOne finds out which of the refused messages the broker refuses alone. After an
// outage it sends no more, and that outage is the result of the remaining messages.
func sendOneByOne(refused []int, errs []error, send func(i int)) {
	var outageErr error
	for _, i := range refused {
		switch {
		case topicChanged(errs[i]):
			// The topic is missing, so the message would fail alone too.

		case outageErr != nil:
			errs[i] = outageErr

		default:
			send(i)
			if errs[i] != nil && meaningsOf(errs[i]).publish == outage {
				outageErr = errs[i]
			}
		}
	}
}

// refusedMessages returns the indexes of the messages that a broker or the client library
// refused.
func refusedMessages(errs []error) (refused []int) {
	for i, err := range errs {
		// An error that is already marked as permanent says that the message has no record.
		if err == nil || yekbar.IsPermanent(err) {
			continue
		}
		if topicChanged(err) || meaningsOf(err).publish == permanent {
			refused = append(refused, i)
		}
	}
	return refused
}

// senderOutdated reports whether a topic of the refused messages has changed since the
// sender read it.
func (p *Publisher) senderOutdated(ctx context.Context, s *sender, records []*kgo.Record, refused []int, errs []error) bool {
	asked := map[string]bool{}
	for _, i := range refused {
		topic := records[i].Topic
		if asked[topic] {
			continue
		}
		asked[topic] = true

		// If the sender didn't find a topic that exists, it may know only a deleted one of that name.
		if topicChanged(errs[i]) {
			if _, err := readTopics(ctx, p.admin, []string{topic}); err == nil {
				return true
			}
			continue
		}

		// With an age of 0, topicLimit asks the broker.
		limit, err := p.limits.topicLimit(ctx, topic, 0)
		if err == nil && limit != s.limit(topic, limit) {
			return true
		}
	}
	return false
}

// replaceSender creates a new sender, unless another call has already replaced the old one. The
// old sender is closed after its last call.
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
