package sim

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// With the feature "reuse", a handler also tries the IDs of its outputs for other messages. Each try
// must be refused and leave nothing behind. The handler then goes on.

// reuseRowID adds another message with the ID of row: in the same name, or as another consumer.
func (p *process) reuseRowID(ctx context.Context, tx any, row *yekbar.Message) error {
	var asOtherConsumer bool
	p.locked(func() { asOtherConsumer = pick(p.random, true, false) })

	if asOtherConsumer {
		cause, _ := yekbar.CauseFrom(ctx)
		cause.Consumer = "another consumer"
		ctx = yekbar.WithCause(ctx, cause)
	}
	err := p.box.Add(ctx, tx, &yekbar.Message{ID: row.ID, Topic: row.Topic, Payload: []byte("another message")})
	return p.wantRefusal(row.ID, err)
}

// reuseEffectID plans e again, for a message of a new till that happens to have the ID of e.
func (p *process) reuseEffectID(ctx context.Context, tx any, e *item) error {
	var till string
	p.locked(func() { till = fmt.Sprint("till-", p.random.Int64()) })

	cause, _ := yekbar.CauseFrom(ctx)
	cause.Message = &yekbar.Message{Source: till, ID: e.id}
	cause.MessageID = till + " " + e.id
	err := p.charges.Plan(yekbar.WithCause(ctx, cause), tx, &yekbar.Message{ID: e.id, OrderingKey: e.key, Payload: []byte(e.name)})
	return p.wantRefusal(e.id, err)
}

// wantRefusal returns nil for a refusal, and err if a fault has come first.
func (p *process) wantRefusal(id string, err error) error {
	if err == nil {
		p.locked(func() { p.violate("reuse", "the ID %s was accepted for another message", id) })
	}
	if yekbar.IsPermanent(err) {
		return nil
	}
	return err
}
