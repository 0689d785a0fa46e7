package console_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// runTroubledShop runs real workers until each page has something to show, with long texts among it.
func runTroubledShop(t *testing.T, store *sqlstore.Store) {
	t.Helper()
	must.Succeed(t, whole.Backend(store).SaveMinutes(t.Context(), earlierMinutes()))
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders"}})
	out, err := outbox.New(store, outbox.Config{})
	must.Succeed(t, err)
	charges, err := effect.New("charge-card", store, func(context.Context, *effect.Call) ([]byte, error) {
		return nil, errors.New("read tcp: connection reset by peer")
	}, nil, effect.Config{})
	must.Succeed(t, err)
	inventory, err := yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		switch m.Type {
		case "good":
			return nil
		case "paid": // its call gets no answer, and its message has no route
			return errors.Join(
				charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID, Payload: m.Payload}),
				out.Add(ctx, tx, &yekbar.Message{Topic: "stock.taken." + long, OrderingKey: long, Payload: m.Payload}))
		case "early":
			return yekbar.RetryAfter(errors.New("the warehouse is closed"), time.Hour)
		}
		return yekbar.Permanent(errors.New(m.Type))
	}, yekbar.Config{})
	must.Succeed(t, err)

	publish := func(id, kind, note string) {
		m := &yekbar.Message{ID: id, Topic: "orders", Type: kind, OrderingKey: "of-" + id, Payload: fmt.Appendf(nil, `{"order":%q,"note":%q,"email":"ada@mail.example"}`, id, note)}
		m.Header.Add("X-"+long, long)
		must.Succeed(t, b.Publisher().Publish(t.Context(), []*yekbar.Message{m}))
	}
	for i := range 20 {
		publish(fmt.Sprint("order-", i), fmt.Sprintf(`no article "WX-204%d"`, i%3), "")
	}
	publish("order-20", "good", "")
	publish("order-20", "good", "another payload")
	publish("order-21", "paid", "")
	publish("order-22", "early", "")
	publish(long, "no_carrier_"+strings.Repeat("delivers_there_", 12), long)
	b.PublishRaw("orders", []byte("\xff"))

	config := worker.Config{FailureLimit: -1, Release: "v1.42.0-" + long[:40], Logger: quiet}
	orders, err := worker.New(b.Source("orders"), inventory, config)
	must.Succeed(t, err)
	calls, err := charges.Worker(config)
	must.Succeed(t, err)
	relay, err := outbox.NewRelay(store, b.Publisher(), outbox.RelayConfig{MaxAttempts: 1, Logger: quiet})
	must.Succeed(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- worker.RunAll(running, orders, calls, relay) }()
	defer func() {
		stop()
		must.Succeed(t, <-ended)
	}()
	await.Success(t, func() error {
		held, heldErr := whole.Backend(store).CountHeld(running, "inventory")
		unknown, unknownErr := whole.Backend(store).CountHeld(running, "charge-card")
		sent, sentErr := whole.Backend(store).OutboxQueue().Stats(running)
		if held.Dead != 23 || held.Parked != 1 || unknown.Dead != 1 || sent.Dead != 1 {
			return errors.Join(fmt.Errorf("inventory has %+v, charge-card %+v, the outbox %+v", held, unknown, sent), heldErr, unknownErr, sentErr)
		}
		return nil
	})
}

// earlierMinutes returns the figures of two hours, with a new release between them. The real workers
// run too briefly for a chart.
func earlierMinutes() (rows []storage.WorkerMinute) {
	from := time.Now().Truncate(time.Minute).Add(-2 * time.Hour)
	for i := range int64(120) {
		minute, release := from.Add(time.Duration(i)*time.Minute), fmt.Sprintf("v1.4%d.0", i/60)
		started := from.Add(time.Duration(i/60) * time.Hour)
		rows = append(rows, storage.WorkerMinute{
			Width: time.Minute, Minute: minute, Consumer: "inventory", Worker: release, Kind: "worker", Release: release, Host: long[:60], State: "running",
			StartedAt: started, StateAt: started, SeenAt: minute.Add(time.Minute), Applied: 6000 + i*37%900, Duplicates: 40 + i%30, Failed: i / 60 * (i % 9),
		})
	}
	return rows
}
