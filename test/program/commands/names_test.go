package commands

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
)

func TestCommandsTakeEveryNameOfAMessage(t *testing.T) {
	t.Parallel()
	for _, server := range erasingServers() {
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			c := customers{server.install(t), server.dialect}
			c.ok(nil, c.store.Migrate(t.Context()))
			c.useNames()
		})
	}
}

func (c customers) useNames() {
	const ann = "ann@example.com"
	ctx := c.t.Context()
	change := func(text string, args ...string) {
		c.t.Helper()
		c.call(0, text, append(args, "--reason", "a test")...)
	}
	erase := func(name string) {
		c.t.Helper()
		change("(queue)", "erase", name, "--force")
		if left := c.search(ann); len(left) > 0 {
			c.t.Errorf("after erasing %.20q the address is in %q", name, left)
		}
	}
	for key, m := range map[string]*yekbar.Message{"orders|/shop 1": personal("/shop", "1", ann), "own": personal("/shop", "2", ann)} {
		c.send(m)
		c.ok(whole.Backend(c.store).Hold(ctx, &yekbar.HeldMessage{Consumer: "inventory", MessageID: key, State: yekbar.StateDead, Reason: yekbar.ReasonPermanent,
			Message: *m, Fingerprint: m.Fingerprint()}, storage.AnyVersion))
		c.ok(whole.Backend(c.store).AddFailure(ctx, "inventory", key, ann))
		c.ok(c.consumer("billing").Process(ctx, m))
		erase(key)
	}

	c.send(personal("/shop", "3", ann))
	c.ok(c.consumer("inventory").Process(ctx, personal("", "applied", ann)))
	change("'/shop 3' (outbox): left", "erase", "applied")
	erase("/shop 3")

	long := personal("/shop", strings.Repeat("x", 513), ann)
	position := c.send(long)
	c.ok(c.consumer("billing").Process(ctx, long))
	c.call(0, "applied", "claims", "show", "billing", long.ID)
	change("claim deleted", "claims", "forget", "billing", long.ID)
	c.ok(c.consumer("billing").Process(ctx, long))
	change("discarded", "outbox", "discard", fmt.Sprint(position))
	c.call(0, "discarded", "find", long.ID)
	c.call(0, "outbox-discard", "audit", "--id", long.ID)
	change("restored", "outbox", "restore", long.ID)
	erase(long.ID)
}

// send adds a message to a queue and to the outbox, and returns its position there.
func (c customers) send(m *yekbar.Message) int64 {
	ctx := c.t.Context()
	queues, err := sqlbroker.New(c.db, c.dialect, sqlbroker.Config{})
	c.ok(nil, err)
	publisher, err := sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{})
	c.ok(nil, err)
	c.ok(nil, errors.Join(publisher.Publish(ctx, []*yekbar.Message{m}), publisher.Close(ctx)))
	box, err := outbox.New(c.store, outbox.Config{})
	c.ok(nil, err)
	c.ok(nil, c.store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error { return box.Add(ctx, tx, m) }))
	position, err := whole.Backend(c.store).OutboxQueue().LastPosition(ctx)
	c.ok(nil, err)
	return position
}
