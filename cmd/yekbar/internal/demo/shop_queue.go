package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
)

const (
	// lease is short, so that the broker soon delivers the messages of a killed
	// worker again.
	lease = 2 * time.Second
	// consumerName is the name of the consumer, in the database and on the broker.
	consumerName = "inventory"
	// leftover is after how long the broker deletes the queue if the demo was
	// killed.
	leftover = 24 * time.Hour
	// headerRoom is how many bytes a message may have beside the order.
	headerRoom = 4 << 10
	// invoiceHeader is the header with the message's ID. The messages have no
	// other ID, so that the broker can't recognise a copy.
	invoiceHeader = "invoice"

	// publishBatch is how many messages are published in one call.
	publishBatch = 128
	// publishTimeout bounds a call that publishes, or that creates or deletes
	// the queue.
	publishTimeout = 30 * time.Second
	// lookTimeout bounds asking the broker for its backlog; shortLookTimeout
	// does so with chaos, when the broker may be down.
	lookTimeout      = 5 * time.Second
	shortLookTimeout = time.Second

	// If Publish returns only after a worker has handled the messages
	// (brokers.Queue.Persists), persistCalls calls run at the same time, each
	// with persistBatch messages. A message is published again for
	// persistRetryFor.
	persistBatch    = 16
	persistCalls    = 12
	persistRetryFor = 2 * time.Minute
)

// A shopQueue is the queue between the shop and the workers. Only one run uses
// it. The shop publishes its messages with it.
type shopQueue struct {
	*brokers.Queue
	broker     *brokers.Broker
	run        string            // the run's unique name
	brokerName string            // for people
	embedded   *brokers.Embedded // the demo's own broker in this process, or nil
	process    *brokerProcess    // the demo's own broker in another process, or nil

	retries bool              // with chaos: publish again what the broker didn't confirm
	batch   []*yekbar.Message // not published yet
	repeats atomic.Int64      // messages that were published again
	unclear map[string]int64  // bad messages that were published again, by reason

	// If Persists is set, calls run in the background.
	calls      chan struct{} // limits them
	background sync.WaitGroup
	mu         sync.Mutex // for errs and unclear
	errs       []error    // of these calls
}

// openShopQueue makes a queue on the broker that the flags name. If they name
// none, it starts a NATS server with its files in dir: in this process, or with
// chaos in its own.
func openShopQueue(ctx context.Context, cfg Config, t *tables, dir string) (q *shopQueue, err error) {
	q = &shopQueue{run: nuid.Next(), retries: cfg.Chaos, unclear: map[string]int64{}, calls: make(chan struct{}, persistCalls)}
	defer func() {
		if err != nil {
			err = errors.Join(q.fail(err), q.close())
		}
	}()
	url := cfg.Broker
	switch {
	case url != "":
	case cfg.Chaos:
		if q.process, err = startBroker(ctx, cfg, dir); err != nil {
			return q, err
		}
		url = q.process.url()
		q.brokerName = "NATS JetStream (own process)"
	default:
		if q.embedded, err = startEmbedded(dir, brokers.FreePort); err != nil {
			return q, err
		}
		url = q.embedded.URL()
		q.brokerName = "embedded NATS JetStream"
	}
	if q.broker, err = brokers.Parse(url); err != nil {
		return q, err
	}
	if q.brokerName == "" {
		q.brokerName = q.broker.String()
	}
	q.Queue, err = q.make(ctx, q.run, consumerName, cfg, t)
	return q, err
}

// makeSecond makes another queue on the same broker, for the messages between
// the services.
func (q *shopQueue) makeSecond(ctx context.Context, cfg Config, t *tables) (*brokers.Queue, error) {
	second, err := q.make(ctx, q.run+"_2", invoicesName, cfg, t)
	return second, q.fail(err)
}

func (q *shopQueue) make(ctx context.Context, name, group string, cfg Config, t *tables) (*brokers.Queue, error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	return q.broker.MakeQueue(ctx, brokers.Run{
		Name: name, Group: group, Workers: cfg.Workers, Lease: lease, MaxSize: orders.MaxLine + headerRoom, Leftover: leftover,
		Database: t.database, DatabaseURL: cfg.Database, DB: t.db, Names: t.names,
	})
}

// fail adds the broker's name to an error, and removes secrets.
func (q *shopQueue) fail(err error) error {
	if err == nil || q.broker == nil {
		return err
	}
	return q.broker.Clean(fmt.Errorf("%s: %w", q.brokerName, err))
}

// message returns a message with a text.
func (q *shopQueue) message(header yekbar.Header, text []byte) *yekbar.Message {
	return &yekbar.Message{Topic: q.Topic, Header: header, Payload: text}
}

// order returns the message for an order.
func (q *shopQueue) order(invoice string, text []byte) *yekbar.Message {
	return q.message(yekbar.Header{{Name: invoiceHeader, Value: []byte(invoice)}}, text)
}

// publish adds a message to the batch. It publishes the batch when it is full.
func (q *shopQueue) publish(ctx context.Context, m *yekbar.Message) error {
	q.batch = append(q.batch, m)
	size := publishBatch
	if q.Persists {
		size = persistBatch
	}
	if len(q.batch) < size {
		return nil
	}
	return q.flush(ctx)
}

// flush publishes the batch. It returns when the broker has confirmed it, or if
// Persists is set, when a call in the background has begun.
func (q *shopQueue) flush(ctx context.Context) error {
	ms := q.batch
	q.batch = nil
	repeated := func(n int) { q.repeats.Add(int64(n)) }
	if !q.Persists {
		return q.publishAll(ctx, ms, q.Publisher.Publish, repeated)
	}
	q.inBackground(ctx, ms, repeated)
	return ctx.Err()
}

// inBackground publishes messages while the caller goes on: one that takes long
// must not hold up the others.
func (q *shopQueue) inBackground(ctx context.Context, ms []*yekbar.Message, repeated func(int)) {
	q.calls <- struct{}{}
	q.background.Go(func() {
		defer func() { <-q.calls }()
		if err := q.publishAll(ctx, ms, q.Publisher.Publish, repeated); err != nil {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.errs = append(q.errs, err)
		}
	})
}

// finish publishes the rest, and returns when everything is confirmed.
func (q *shopQueue) finish(ctx context.Context) error {
	err := q.flush(ctx)
	q.background.Wait()
	return errors.Join(append(q.errs, err)...)
}

// publishAll publishes messages. With chaos, or if Persists is set, it
// publishes those that were not confirmed again. The broker may have them
// already, so they may become copies: repeated is called with their number.
func (q *shopQueue) publishAll(ctx context.Context, ms []*yekbar.Message, publish func(context.Context, []*yekbar.Message) error, repeated func(int)) error {
	patience := time.Duration(0)
	switch {
	case q.Persists:
		patience = persistRetryFor
	case q.retries:
		patience = retryFor
	}
	first := true
	return q.fail(retry(ctx, patience, func() error {
		if len(ms) == 0 {
			return nil
		}
		if !first {
			repeated(len(ms))
		}
		first = false
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		err := publish(ctx, ms)
		if part, ok := errors.AsType[*broker.PublishError](err); ok {
			ms = unconfirmed(ms, part.Confirmed)
		}
		if err != nil {
			return fmt.Errorf("%d messages were not published, the first one for order %s: %w", len(ms), ms[0].Header.Get(invoiceHeader), err)
		}
		return nil
	}))
}

func unconfirmed(ms []*yekbar.Message, confirmed []int) []*yekbar.Message {
	var left []*yekbar.Message
	for i, m := range ms {
		if !slices.Contains(confirmed, i) {
			left = append(left, m)
		}
	}
	return left
}

// publishBad publishes a bad message after all earlier messages, and returns
// when the broker has confirmed it. There should be only one of it. So the demo
// doesn't kill its own broker meanwhile. If another broker fails, or the answer
// to a webhook is lost, the message may exist twice; unclear counts that.
func (q *shopQueue) publishBad(ctx context.Context, reason string, m *yekbar.Message) error {
	publish := q.Publisher.Publish
	switch {
	case reason == yekbar.ReasonCrash && q.Suspect != nil:
		q.Suspect(m)
	case reason == yekbar.ReasonUndecodable && q.PublishUndecodable != nil:
		publish = func(ctx context.Context, ms []*yekbar.Message) error { return q.PublishUndecodable(ctx, ms[0].Payload) }
	case reason == yekbar.ReasonUndecodable:
		q.Undecodable(m)
	}

	repeated := func(n int) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.unclear[reason] += int64(n)
	}
	if q.Persists {
		q.inBackground(ctx, []*yekbar.Message{m}, repeated)
		return ctx.Err()
	}
	if err := q.flush(ctx); err != nil {
		return err
	}
	return q.process.whileUp(func() error {
		return q.publishAll(ctx, []*yekbar.Message{m}, publish, repeated)
	})
}

// checkConnection returns nil if the broker answers.
func (q *shopQueue) checkConnection(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	_, err := q.Backlog(ctx)
	return err
}

// backlog asks the broker how many messages are left.
func (q *shopQueue) backlog(ctx context.Context) (brokers.Backlog, error) {
	if q.Backlog == nil {
		return brokers.Backlog{}, nil
	}
	limit := lookTimeout
	if q.retries {
		limit = shortLookTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	b, err := q.Backlog(ctx)
	return b, q.fail(err)
}

// close deletes the queue, or stops the demo's own broker.
func (q *shopQueue) close() error {
	var err error
	if q.Queue != nil {
		err = q.fail(q.remove())
	}
	if q.embedded != nil {
		q.embedded.Stop()
	}
	if q.process != nil {
		err = errors.Join(err, q.process.stop())
	}
	return err
}

// remove closes the connections. On a broker that is not the demo's own, it
// first deletes the queue.
func (q *shopQueue) remove() (err error) {
	patience := time.Duration(0)
	if q.retries {
		patience = retryFor // the broker may be down at this moment
	}
	ctx, cancel := context.WithTimeout(context.Background(), publishTimeout+patience)
	defer cancel()
	_ = q.Publisher.Close(ctx) // fails for a lost connection, which changes no result
	if q.Remove != nil && q.embedded == nil && q.process == nil {
		err = retry(ctx, patience, func() error {
			try, stop := context.WithTimeout(ctx, publishTimeout)
			defer stop()
			return q.Remove(try)
		})
	}
	if q.Queue.Close != nil {
		_ = q.Queue.Close() // as above
	}
	return err
}
