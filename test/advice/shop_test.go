package advice

import (
	"cmp"
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

type (
	tx       = *memstore.Tx
	handler  = yekbar.Handler[tx]
	consumer = *yekbar.Consumer[tx]
)

// A release is the code of the shop. Its consumer books each order, and plans a charge.
// The zero value has no mistake.
type release struct {
	consumer     string // default: "stock"
	subscription string // default: "orders"
	config       yekbar.Config
	worker       worker.Config

	effect  string // default: "charge"
	charges effect.Config
	caller  worker.Config

	// Each of these wraps or replaces a piece of the shop.
	store   func(*memtest.Store) yekbar.Store[tx]
	source  func(broker.Source) broker.Source
	handler func(handler) handler
	call    func(effect.DoFunc) effect.DoFunc

	// more adds further parts.
	more func(*pod)
}

// build makes the service of a pod.
func (s *site) build(p *pod, r release) {
	var store yekbar.Store[tx] = killableStore{s.store, &p.killed}
	if r.store != nil {
		store = r.store(s.store)
	}
	p.app = service.New(store, service.Config{Logger: p.logger()})
	p.charges = p.app.Effect(cmp.Or(r.effect, "charge"), wrapped[effect.DoFunc](s.charge, r.call), nil, r.charges, r.caller)

	source := wrapped(s.source(cmp.Or(r.subscription, "orders")), r.source)
	r.config.Logger = p.logger()
	stock, err := yekbar.NewConsumer(cmp.Or(r.consumer, "stock"), store, wrapped[handler](p.book, r.handler), r.config)
	if p.app.Check(err) {
		p.app.Worker(source, stock, r.worker)
	}

	if r.more != nil {
		r.more(p)
	}
}

func wrapped[T any](piece T, wrap func(T) T) T {
	if wrap == nil {
		return piece
	}
	return wrap(piece)
}

func (s *site) source(subscription string) broker.Source {
	return s.subscription(subscription).Source("orders")
}

// book is the shop's handler.
func (p *pod) book(ctx context.Context, tx tx, m *yekbar.Message) error {
	bookings, _ := tx.Get(m.ID)
	if err := tx.Put(m.ID, append(bookings, 1)); err != nil {
		return err
	}
	return p.charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID})
}

// charge is the payment provider. It ignores idempotency keys.
func (s *site) charge(_ context.Context, c *effect.Call) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.charges[c.ID]++
	return nil, nil
}
