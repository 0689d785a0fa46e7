package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// How a publisher works
//
// # From Publish to the broker
//
//  1. Encode (message.go). Each message becomes a record. The publisher reads the size limit of
//     its topic, unless it has a recent one (limits.go).
//  2. Send (sender.go). The client library puts the records into batches for each partition, and
//     sends them. Publish waits until every record has a result.
//  3. Retry (sender.go). A broker refuses a whole batch for one bad record. So refused records are
//     sent again, one by one.
//  4. Report. publishProblem maps each error to its meaning for the relay, by the table in errors.go.
//
// A message counts as sent when its partition's leader has confirmed that all in-sync replicas
// have it. A message without that confirmation has failed, but the broker may have stored it. If
// the caller publishes it again, the topic may have it twice.
//
// # A lost connection
//
// The client library reconnects and sends again by itself, for about PublisherConfig.Timeout.
// The producer is idempotent, so the broker drops these repetitions. After that time, the messages
// fail with broker.ErrOutage.
//
// # A stop
//
// Close refuses new calls, and waits for the running ones. If its context ends first, it cancels
// them. A call that still waits after abortGrace closes its sender, which ends the wait.
//
// # Goroutines and locks
//
// Publish runs in its caller's goroutine, and concurrent calls share one sender. Publisher.mu
// guards only the choice of that sender. One goroutine may refresh the limits, and each replaced
// sender has one that closes it after its last call. Close waits for them.
//
// # Other producers of a topic
//
// These files compare the rule of partitioner.go with that of a topic's other producers:
//
//	key_gate.go      refuses a topic with another rule, unless the user has chosen one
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
	gate       *keyGate       // nil if the user has chosen a partitioner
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
	choseNone := c.Partitioner == ""
	c.Partitioner = cmp.Or(c.Partitioner, Java)

	client, err := connectToAnswering(ctx, c.Brokers, c.Options)
	if err != nil {
		return nil, err
	}
	p := &Publisher{
		config:     c,
		admin:      kadm.NewClient(client),
		closeAdmin: client.Close,
		calls:      adapter.Calls{Cancel: true},
	}
	if choseNone {
		p.gate = &keyGate{compare: func(ctx context.Context, topic string) Placement {
			return p.keyCheck().one(ctx, topic, time.Time{})
		}}
	}

	p.limits = newLimits(p.admin, c.Topics)
	if err := p.limits.refresh(ctx); err != nil {
		client.Close()
		return nil, err
	}

	// Only Addresses needs the cluster's ID, so the publisher also works without it.
	askCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p.addresses = slices.Clone(c.Brokers)
	metadata, err := p.admin.BrokerMetadata(askCtx)
	if err == nil && metadata.Cluster != "" {
		p.addresses = append(p.addresses, metadata.Cluster)
	}

	p.sender, err = p.newSender()
	if err != nil {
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
		p.refreshLimitsAsync()
	}
	return p.limits.maxPayload()
}

// refreshLimitsAsync reads the limits in the background. After Close it does nothing.
func (p *Publisher) refreshLimitsAsync() {
	ctx, end, err := p.calls.Begin(p.refreshCtx)
	if err != nil {
		return
	}

	go func() {
		defer end()
		_ = p.limits.refresh(ctx) // if it fails, the old limits stay, and a later call tries again
	}()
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

	// ms, records and errs have the same indexes. Each step writes its results into errs.
	errs := make([]error, len(ms))
	records, sendable := p.makeRecords(ctx, ms, errs)
	sendable = p.admit(ctx, ms, sendable, errs)
	usedSender := p.send(ctx, records, sendable, errs)
	p.retryRefused(ctx, usedSender, records, errs)
	p.handleDenials(usedSender, records, sendable, errs)

	return adapter.Result(errs, func(i int, err error) error { return publishProblem(ms[i], err) })
}

// Close waits for running calls of Publish. If ctx ends first, they end without their
// confirmations, and Close returns ctx.Err().
func (p *Publisher) Close(ctx context.Context) error {
	first := p.calls.Refuse()
	p.stopRefresh()

	p.calls.Close(ctx)
	p.retiring.Wait()

	// No call is running, so nobody can replace the sender any more.
	if first {
		p.sender.close()
		p.closeAdmin()
	}
	return ctx.Err()
}

// makeRecords returns a record for each message, and the indexes of those that can be sent. It
// puts the errors of the others into errs.
func (p *Publisher) makeRecords(ctx context.Context, ms []*yekbar.Message, errs []error) (records []*kgo.Record, sendable []int) {
	records = make([]*kgo.Record, len(ms))
	topicErrs := map[string]error{}
	for i, m := range ms {
		if m == nil {
			errs[i] = yekbar.Permanent(errors.New("the message is nil"))
			continue
		}

		record, err := encode(m)
		if err != nil {
			errs[i] = yekbar.Permanent(err)
			continue
		}
		records[i] = record

		// The client library needs the topic's limit when it sends, and gets it from the cache.
		if _, asked := topicErrs[m.Topic]; !asked {
			askCtx, cancel := context.WithTimeout(ctx, p.config.Timeout)
			_, topicErrs[m.Topic] = p.limits.topicLimit(askCtx, m.Topic, limitAge)
			cancel()
		}
		errs[i] = topicErrs[m.Topic]
		if errs[i] != nil {
			continue
		}

		sendable = append(sendable, i)
	}
	return records, sendable
}

// admit returns those of the indexes whose topic the gate doesn't refuse. The others get its error.
func (p *Publisher) admit(ctx context.Context, ms []*yekbar.Message, indexes []int, errs []error) (admitted []int) {
	candidates := make([]*yekbar.Message, len(indexes))
	for n, i := range indexes {
		candidates[n] = ms[i]
	}
	refused := p.gate.check(ctx, candidates)

	for _, i := range indexes {
		errs[i] = refused[ms[i].Topic]
		if errs[i] != nil {
			continue
		}

		admitted = append(admitted, i)
		if ms[i].OrderingKey != "" {
			p.keyed.add(ms[i].Topic)
		}
	}
	return admitted
}

// handleDenials makes a denial an outage if the publisher has written to that topic before, so
// that its message waits for the right. For another topic it stays a failed attempt, because
// brokers also deny a topic whose name is mistyped.
func (p *Publisher) handleDenials(usedSender *sender, records []*kgo.Record, indexes []int, errs []error) {
	for _, i := range indexes {
		// The client library never asks again for a producer ID that was denied.
		if errors.Is(errs[i], kerr.ClusterAuthorizationFailed) {
			_ = p.replaceSender(usedSender) // if that fails, the next call tries again
		}

		_, hadRight := p.written.Load(records[i].Topic)
		switch {
		case errs[i] == nil && !hadRight:
			p.written.Store(records[i].Topic, true)
		case denied(errs[i]) && hadRight:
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
		// The message could not be encoded. meaningsOf takes any error without a code for an outage.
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
