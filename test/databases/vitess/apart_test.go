package vitess_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// A whole service runs on one shard. vtgate sends no other shard a statement, and MySQL touches
// none of their rows. So shards on separate machines would not wait for each other.
func TestShardsShareNoRowAndNoStatement(t *testing.T) {
	const messages = 100
	c := start(t, nil)
	c.site(t, "shop:-80")
	s, mysql := c.site(t, "shop:80-"), c.behind(t, "shop:80-")
	config := checking(must.Get(sqlstore.OpenKeyspace(t.Context(), s.routed, "ledger")), s.Store)
	rowsOf := func(database string) int {
		return number(t, mysql, "SELECT SUM(count_star) FROM performance_schema.table_io_waits_summary_by_table WHERE object_schema = ?", database)
	}
	others := func() string {
		calls := c.Calls(t)
		return fmt.Sprintf("%d calls and %d rows", calls["shop:-80"]+calls["main:0"], rowsOf("vt_shop_-80")+rowsOf("vt_main_0"))
	}
	before, ownCalls, ownRows := others(), c.Calls(t)["shop:80-"], rowsOf("vt_shop_80-")

	b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders", "booked"}})
	app := service.New(s.Store, service.Config{Logger: slog.New(slog.DiscardHandler)})
	box := app.Outbox(b.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	charges := app.Effect("charge", func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{}, worker.Config{})
	app.Consume("books", b.Source("orders"), func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return errors.Join(book("ledger")(ctx, tx, m), charges.PlanJSON(ctx, tx, "", 1), box.AddJSON(ctx, tx, "booked", m.Subject, 1))
	}, config, worker.Config{})
	for range messages {
		must.Succeed(t, b.Publisher().Publish(t.Context(), []*yekbar.Message{message(high)}))
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	await.True(t, 3*patience, "all messages are applied, charged and published", func() bool {
		return number(t, mysql, "SELECT COUNT(*) FROM yekbar_processed_messages WHERE state = 'applied'") == 2*messages &&
			number(t, mysql, "SELECT COUNT(*) FROM yekbar_outbox_messages") == 0
	})
	stop()
	must.Succeed(t, <-done)

	if after := others(); after != before {
		t.Errorf("the other shards had %s before, and have %s now", before, after)
	}
	if c.Calls(t)["shop:80-"] < ownCalls+messages || rowsOf("vt_shop_80-") < ownRows+messages {
		t.Error("the counters don't even show the work of the service's own shard")
	}
}
