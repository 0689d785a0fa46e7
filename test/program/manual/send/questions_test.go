package send_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func copyCorrelationID(ctx context.Context, m *yekbar.Message) {
	cause, inHandler := yekbar.CauseFrom(ctx)
	if !inHandler {
		return
	}
	if id := cause.Message.Header.Get("correlation-id"); id != "" {
		m.Header.Set("correlation-id", id)
	}
}

func TestQuestionsAboutTheOutbox(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/questions.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	receiveStock(t, shop, app)
	config := outbox.Config{OnAdd: copyCorrelationID, MaxSize: 100}
	box := app.Outbox(stockPublisher(t, shop, app), config, outbox.RelayConfig{Keep: time.Hour})
	app.Consume("inventory", source, takeAndTell(box))
	shop.Start(app)

	order := &yekbar.Message{Topic: "orders", ID: "order-1", Payload: []byte(`{"sku": "tea", "units": 2}`)}
	order.Header.Set("correlation-id", "c-17")
	order.Header.Set("warehouse", "north")
	shop.Publish(order)
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages WHERE sent_at IS NOT NULL`, 1)
	shown := page.Must("yekbar outbox show 1")
	if !strings.Contains(shown, "correlation-id: c-17") || strings.Contains(shown, "warehouse") {
		t.Errorf("want only the correlation ID copied, got:\n%s", shown)
	}
	if refusal := page.Must("! yekbar outbox retry 1 --reason again"); !strings.Contains(refusal, "was sent") {
		t.Errorf("got %q, want a refusal to retry a sent message", refusal)
	}

	schedule := func(payload []byte) error {
		return shop.Store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return box.AddAfter(ctx, tx, time.Hour, &yekbar.Message{Topic: "stock.recount", Payload: payload})
		})
	}
	check(t, schedule([]byte("tea")))
	page.Must("yekbar outbox discard 2 --reason cancelled")
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, 1)

	if err := schedule(make([]byte, 101)); !errors.Is(err, broker.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestSecondCall(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	shop.Exec(ordersTable)
	app, source := shop.Service()
	mailed := &manual.Output{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(mailed, r.Body)
	}))
	t.Cleanup(server.Close)
	mailer := effect.HTTP{URL: server.URL}
	stub := &providerStub{}
	provider := effect.HTTP{URL: stub.start(t), Header: http.Header{"Authorization": {"Bearer " + apiKey}}}
	var config effect.Config

	receipts := app.Effect("send-receipt", mailer.Do, nil)

	then := func(ctx context.Context, tx pgx.Tx, call *effect.Call, c Charge, p Payment) error {
		if err := storePayment(ctx, tx, call, c, p); err != nil {
			return err
		}
		if p.Status != "paid" {
			return nil
		}
		return receipts.PlanJSON(ctx, tx, "", map[string]string{"order": c.Order, "payment": p.ID})
	}
	charges := app.Effect("charge-card", provider.Do, effect.ThenJSON(then), config)

	app.Consume("inventory", source, sell(charges))
	shop.Start(app)
	shop.Send("order-1", purchase("A1", "good"))
	awaitText(t, mailed, `{"order":"A1","payment":"pay_A1"}`)
}

func TestAPersonCancelsAPlannedCall(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/questions.md")
	shop := manual.NewShop(t, page)
	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	called := &manual.Output{}
	charge := func(_ context.Context, call *effect.Call) ([]byte, error) {
		_, err := called.Write(call.Payload)
		return nil, err
	}
	charges := app.Effect("charge-card", charge, nil)
	plan := func(order string) {
		check(t, shop.Store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return charges.PlanJSON(ctx, tx, order, order)
		}))
	}
	shop.Start(app)
	plan("order-1")
	awaitText(t, called, "order-1")

	page.Must(page.Block("sh", "yekbar pause"))
	awaitText(t, shop.Log, "the consumer was paused")
	plan("order-7")
	plan("order-8")
	if waiting := page.Must("yekbar parked list charge-card"); !strings.Contains(waiting, "order-7") {
		t.Errorf("the list lacks the planned call:\n%s", waiting)
	}

	printed := page.Must(page.Block("sh", "--drop"))
	if !strings.Contains(printed, "it was parked") || strings.Contains(printed, "a call has begun") {
		t.Errorf("want only the warning that every waiting effect gets, got:\n%s", printed)
	}
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.held_messages`, 0)
	if got := called.String(); got != `"order-1""order-8"` {
		t.Errorf("the calls were %s, want those of order-1 and order-8", got)
	}
}

func TestARepeatedRequestGetsItsReplyAgain(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	app, source := shop.Service()
	store := shop.Store
	box := app.OutboxWithoutRelay()

	count := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) ([]byte, error) {
		var units string
		err := tx.QueryRow(ctx, `SELECT units::text FROM stock WHERE sku = $1`, string(m.Payload)).Scan(&units)
		return []byte(units), err
	}
	reply := func(request *yekbar.Message, units []byte) *yekbar.Message {
		return &yekbar.Message{Topic: "stock.counted", Subject: request.ID, Payload: units}
	}
	replier, err := outbox.NewReplier("counts", store, count, yekbar.Config{}, box, reply)
	if app.Check(err) {
		app.Worker(source, replier)
	}

	shop.Start(app)
	for replies := 1; replies <= 2; replies++ {
		shop.Send("request-1", "tea")
		shop.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, replies)
	}
}
