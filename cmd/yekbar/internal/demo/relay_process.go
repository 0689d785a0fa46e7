package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/failpoint"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

const (
	// Relays are killed at these points: after reading messages from the
	// outbox, after publishing them, and before recording in the database that
	// they were sent.
	afterRead    failpoint.Point = "after reading"
	afterPublish failpoint.Point = "after publishing"
	beforeRecord failpoint.Point = "before recording"

	// relayLease is short, so that another relay soon takes over the messages
	// of a killed one.
	relayLease = 2 * time.Second
	// relayBatch is small, so that a relay often comes to these points.
	relayBatch = 20
)

// relay runs a relay as any user of Yekbar would, except that it can be killed
// at each step.
func relay(ctx context.Context, t *tables, c workerConfig, k *killSwitch) (err error) {
	b, err := brokers.ParseDestination(c.Source)
	if err != nil {
		return err
	}
	p, err := b.OpenPublisher(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = p.Close(context.WithoutCancel(ctx)) }() // unconfirmed messages stay in the outbox
	r, err := outbox.NewRelay(killableBackend{database.BackendOf(t.store), k}, killablePublisher{p, k}, outbox.RelayConfig{
		Name: fmt.Sprintf("%s-%d-%d", c.Role, c.Number, c.Seed), Lease: relayLease, Batch: relayBatch, Logger: k.log,
		Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: time.Second}, MaxAttempts: 1000,
	})
	if err != nil {
		return err
	}
	if err := k.reporter.report(event{Kind: eventReady}); err != nil {
		return err
	}
	return r.Run(ctx)
}

// A killableBackend tells the killSwitch which point the relay has reached.
type killableBackend struct {
	storage.Backend
	killSwitch *killSwitch
}

// Unwrap makes it an outbox.Backend.
func (m killableBackend) Unwrap() any { return m.Backend }

// OutboxQueue implements storage.Backend.
func (m killableBackend) OutboxQueue() outboxtable.Queue {
	return killableQueue{m.Backend.OutboxQueue(), m.killSwitch}
}

type killableQueue struct {
	outboxtable.Queue
	killSwitch *killSwitch
}

func (q killableQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	page, err := q.Queue.Next(ctx, lanes, after, limit)
	if len(page.Rows) > 0 {
		q.killSwitch.reached(afterRead)
	}
	return page, err
}

func (q killableQueue) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (int, error) {
	q.killSwitch.reached(beforeRecord)
	lost, err := q.Queue.Settle(ctx, settled, keep)
	if err == nil {
		n := 0
		for _, s := range settled {
			if s.Sent {
				n++
			}
		}
		err = q.killSwitch.reporter.report(event{Kind: eventSent, Count: n})
	}
	return lost, err
}

type killablePublisher struct {
	broker.Publisher
	killSwitch *killSwitch
}

func (p killablePublisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	err := p.Publisher.Publish(ctx, ms)
	if err == nil {
		p.killSwitch.reached(afterPublish)
	}
	return err
}

func (p killablePublisher) Unwrap() any { return p.Publisher }

// KeepsOrder implements broker.KeepingOrder.
func (p killablePublisher) KeepsOrder() bool {
	k, ok := p.Publisher.(broker.KeepingOrder)
	return ok && k.KeepsOrder()
}
