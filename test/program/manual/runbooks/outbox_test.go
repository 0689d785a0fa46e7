package runbooks_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestOutbox(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/outbox.md")
	shop := manual.NewShop(t, page)
	ctx := t.Context()

	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	publisher := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, shop.NATS.URL())
	box := app.Outbox(publisher, outbox.RelayConfig{MaxAttempts: 3, Backoff: noDelay})
	add := func(id, topic string) {
		must.Succeed(t, pgx.BeginFunc(ctx, shop.Pool, func(tx pgx.Tx) error {
			return box.Add(ctx, tx, &yekbar.Message{ID: id, Topic: topic, Payload: []byte(oneTea)})
		}))
	}
	add("taken-1", "stock.taken")
	add("taken-2", "stock.taken")
	shop.Start(app)

	page.Await("yekbar outbox stats")
	page.Run("yekbar outbox list")
	config := jetstream.StreamConfig{Name: "STOCK", Subjects: []string{"stock.taken"}}
	stream := must.Get(manageNATS(t, shop).CreateStream(ctx, config))
	page.Run("yekbar outbox retry")
	await.True(t, time.Minute, "the stream has both messages", func() bool { return must.Get(stream.Info(ctx)).State.Msgs == 2 })

	add("taken-3", "stok.taken")
	await.True(t, time.Minute, "the misspelt message is dead", func() bool {
		return strings.Contains(page.Must("yekbar outbox stats --json"), `"dead":1`)
	})
	page.Run("yekbar outbox discard")
}
