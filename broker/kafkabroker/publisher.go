package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// This file publishes messages. Each one passes through these files:
//
//	message.go  makes the record
//	limits.go   knows how large a batch the broker accepts
//	sender.go   sends it, and sends refused messages again
//
// These files compare the rule of partitioner.go with that of a topic's other producers:
//
//	key_watch.go     says when a relay compares
//	key_sample.go    reads the topic's recent keys
//	key_evidence.go  finds their partitioner
//	placement.go     reports the result

// A Publisher publishes each message to its Topic, in the partition that the ordering key
// decides. It is an idempotent producer that waits for all in-sync replicas. It does not
// create topics. Closing it closes its connections.
type Publisher struct {
	config     PublisherConfig
	admin      *kadm.Client
	closeAdmin func() // closes the connections of admin
	limits     *limits
	addresses  []string
	calls      adapter.Calls  // of Publish, and refreshes of the limits
	retiring   sync.WaitGroup // replaced senders that are not closed yet
	keyed      keyedTopics
	written    sync.Map // its keys are the topics that have confirmed a message

	mu     sync.Mutex
	sender *sender

	refreshCtx  context.Context // ends when Close is called
	stopRefresh context.CancelFunc
}

var _ broker.Publisher = (*Publisher)(nil)

// NewPublisher connects to the cluster, and reads the limits for MaxSize.
func NewPublisher(ctx context.Context, c PublisherConfig) (*Publisher, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	c.Partitioner = cmp.Or(c.Partitioner, Java)
	client, err := connectToAnswering(ctx, c.Brokers, c.Options)
	if err != nil {
		return nil, err
	}
	p := &Publisher{config: c, admin: kadm.NewClient(client), closeAdmin: client.Close, calls: adapter.Calls{Cancel: true}}
	p.limits = newLimits(p.admin, c.Topics)
	if err := p.limits.refresh(ctx); err != nil {
		client.Close()
		return nil, err
	}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if m, err := p.admin.BrokerMetadata(asking); err == nil && m.Cluster != "" { // publishing doesn't need it
		p.addresses = append([]string{m.Cluster}, c.Brokers...)
	}
	if p.sender, err = p.newSender(); err != nil {
		client.Close()
		return nil, err
	}
	p.refreshCtx, p.stopRefresh = context.WithCancel(context.Background())
	return p, nil
}

// Addresses implements broker.Addressed. It names the brokers and the cluster's ID.
func (p *Publisher) Addresses() []string { return slices.Clone(p.addresses) }

// MaxSize returns the smallest limit of the topics (max.message.bytes, or the broker's
// message.max.bytes) minus 4 KiB, because the limit includes key and headers. If a limit
// changes, MaxSize follows within a minute or two.
func (p *Publisher) MaxSize() int {
	if p.limits.needsRefresh() {
		if ctx, end, err := p.calls.Begin(p.refreshCtx); err == nil { // fails only after Close
			go func() {
				defer end()
				_ = p.limits.refresh(ctx) // if it fails, the old limits stay, and a later call tries again
			}()
		}
	}
	return p.limits.maxPayload()
}

// Publish sends the messages in order and waits for all confirmations. A message whose
// confirmation is missing may have been stored. Publisher is not a broker.KeepingOrder:
// when the broker refuses a batch, the client library still sends later batches of that
// partition, which may have later messages of the same key.
func (p *Publisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	ctx, end, err := p.calls.Begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	errs := make([]error, len(ms))
	rs, which := p.records(ctx, ms, errs)
	by := p.send(ctx, rs, which, errs)
	p.retryRefused(ctx, by, rs, errs)
	p.waitForRights(by, rs, which, errs)
	return adapter.Result(errs, func(i int, err error) error { return publishProblem(ms[i], err) })
}

// Close waits for running calls of Publish. If ctx ends first, they end without their
// confirmations, and Close returns ctx.Err().
func (p *Publisher) Close(ctx context.Context) error {
	first := p.calls.Refuse()
	p.stopRefresh()
	p.calls.Close(ctx)
	p.retiring.Wait()
	if first {
		p.sender.close()
		p.closeAdmin()
	}
	return ctx.Err()
}

// records returns a record for each message, and the indexes of those that can be sent. It
// puts the errors of the others into errs.
func (p *Publisher) records(ctx context.Context, ms []*yekbar.Message, errs []error) (rs []*kgo.Record, which []int) {
	rs = make([]*kgo.Record, len(ms))
	topics := map[string]error{}
	for i, m := range ms {
		if m == nil {
			errs[i] = yekbar.Permanent(errors.New("the message is nil"))
			continue
		}
		var err error
		if rs[i], err = encode(m); err != nil {
			errs[i] = yekbar.Permanent(err)
			continue
		}
		if _, asked := topics[m.Topic]; !asked {
			// The client library needs the limit when it sends.
			asking, cancel := context.WithTimeout(ctx, p.config.Timeout)
			_, topics[m.Topic] = p.limits.topicLimit(asking, m.Topic, limitAge)
			cancel()
		}
		errs[i] = topics[m.Topic]
		if errs[i] != nil {
			continue
		}
		which = append(which, i)
		if m.OrderingKey != "" {
			p.keyed.add(m.Topic)
		}
	}
	return rs, which
}

// waitForRights makes a denial an outage if the publisher has had the right before, so that its
// message waits. For another topic it stays a failed attempt, because brokers also deny a topic
// whose name is mistyped.
func (p *Publisher) waitForRights(by *sender, rs []*kgo.Record, which []int, errs []error) {
	for _, i := range which {
		// The client library never asks again for a producer ID that was denied.
		if errors.Is(errs[i], kerr.ClusterAuthorizationFailed) {
			_ = p.replaceSender(by) // if that fails, the next call tries again
		}

		_, written := p.written.Load(rs[i].Topic)
		switch {
		case errs[i] == nil && !written:
			p.written.Store(rs[i].Topic, true)
		case denied(errs[i]) && written:
			errs[i] = fmt.Errorf("%w: the user has lost a right: %w", broker.ErrOutage, errs[i])
		}
	}
}

// publishProblem maps the error of one message to what Publish returns for it.
func publishProblem(m *yekbar.Message, err error) error {
	topic := ""
	if m != nil {
		topic = m.Topic
	}
	means := meaningsOf(err).publish
	switch {
	case yekbar.IsPermanent(err):
		means = permanent
	case tooLarge(err):
		err = fmt.Errorf("%w: %w", broker.ErrTooLarge, err)
	case topicChanged(err), errors.Is(err, kerr.InvalidTopicException):
		err = fmt.Errorf("%w: %w", broker.ErrUnroutable, err)
	case means == permanent:
		err = yekbar.Permanent(err)
	}
	return problemAs(err, means, "a message to %q", topic)
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}
