package consume_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func queueStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	return pgxstore.Queue(ctx, tx, yekbar.Statement{
		SQL:     `UPDATE stock SET units = units - $1 WHERE sku = $2`,
		Args:    []any{o.Units, o.SKU},
		MinRows: 1, // the message fails if no row changes
	})
}

func archiveAll(ctx context.Context, tx pgx.Tx, messages []*yekbar.Message) error {
	var payloads [][]byte
	for _, m := range messages {
		payloads = append(payloads, m.Payload)
	}
	_, err := tx.Exec(ctx, `INSERT INTO archive (payload) SELECT unnest($1::bytea[])`, payloads)
	return err
}

func TestThroughput(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/throughput.md"))
	shop.Exec(`CREATE TABLE archive (payload bytea)`)

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{
		Batch: worker.Adaptive,
	})
	source = app.Source(natsbroker.OpenSource(t.Context(), shop.NATS.URL()+"/ORDERS/archive?ensure=true"))
	app.ConsumeBatches("archive", source, archiveAll)
	for i := range 20 {
		shop.Send(fmt.Sprint("order-", i/2), twoTeas)
	}
	shop.Start(app)
	shop.AwaitNumber(teaUnits, 80)
	shop.AwaitNumber(`SELECT count(*) FROM archive`, 10)
}

func TestAllMessagesChangeOneRow(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/throughput.md"))
	shop.Exec(`UPDATE stock SET units = 1000`)
	for i := range 400 {
		shop.Send(fmt.Sprint("order-", i/2), twoTeas)
	}

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(queueStock), worker.Config{
		Batch: worker.Adaptive,
	})
	shop.Start(app)

	await.True(t, time.Minute, "200 copies are duplicates", func() bool { return app.Workers()[0].Stats().Duplicates >= 200 })
	shop.AwaitNumber(teaUnits, 600)
}

func TestMessagesOfOneOrderingKeyShareABatch(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/throughput.md"))
	shop.Exec(`UPDATE stock SET units = 1000`)
	for i := range 200 {
		shop.Send(fmt.Sprint("order-", i), twoTeas)
	}

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(queueStock), yekbar.Config{OrderingKey: yekbar.FromJSON("sku")},
		worker.Config{Batch: worker.Adaptive, Order: worker.ByKey, SingleProcess: true})
	shop.Start(app)
	shop.AwaitNumber(teaUnits, 600)

	// xmin names the transaction that has written a row.
	shop.AwaitNumber(`SELECT (count(DISTINCT xmin::text) < count(*))::int FROM yekbar.processed_messages`, 1)
}

func TestAQueuedStatementFailsOnlyItsMessage(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(queueStock), yekbar.Config{}))

	batch := []*yekbar.Message{message("order-1", twoTeas), message("order-2", `{"sku": "coffee"}`)}
	results := consumer.ProcessBatch(t.Context(), batch)
	if results[0].Err != nil || !errors.As(results[1].Err, new(*yekbar.RowsError)) {
		t.Errorf("got %+v, want a success and a RowsError", results)
	}
	wantNumber(t, pool, teaUnits, 98)
}
