package recovery_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func copyOrder(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	cause, _ := yekbar.CauseFrom(ctx) // it has the ID in the form that claims use
	_, err := tx.Exec(ctx, `INSERT INTO copied_orders VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
		cause.MessageID, o.SKU, o.Units)
	return err
}

func copyFromNATS(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
	again := service.OpenSource(ctx, app, natsbroker.OpenSource,
		brokerURL+"/ORDERS/inventory-copy-1?ensure=true")
	app.Consume("inventory-copy-1", again, yekbar.JSON(copyOrder))
}

func copyFromKafka(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
	again := service.OpenSource(ctx, app, kafkabroker.OpenSource,
		brokerURL+"/orders/inventory-copy-1?start=earliest")
	app.Consume("inventory-copy-1", again, yekbar.JSON(copyOrder))
}

func TestRepairFromTheBrokerOnNATS(t *testing.T) {
	t.Parallel()
	i := newIncident(t, manual.Open(t, "docs/runbooks/repair-from-broker.md"))
	i.followRepairFromBroker(func(app *service.Service[pgx.Tx]) { copyFromNATS(t.Context(), app, i.NATS.URL()) })
}

func TestRepairFromTheBrokerOnKafka(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	i := newIncident(t, manual.Open(t, "docs/runbooks/repair-from-broker.md"))
	kafka := servers.StartKafka(t, servers.Options{Steady: true}).URL()
	url := kafka + "/orders/inventory?ensure=true&partitions=1"
	must.Succeed(t, must.Get(kafkabroker.OpenSource(t.Context(), url)).Close(t.Context())) // creates the topic
	publisher := must.Get(kafkabroker.OpenPublisher(t.Context(), kafka))
	t.Cleanup(func() { must.Succeed(t, publisher.Close(context.Background())) })

	i.open = func(app *service.Service[pgx.Tx]) broker.Source {
		return service.OpenSource(t.Context(), app, kafkabroker.OpenSource, url)
	}
	i.send = func(id, payload string) {
		m := &yekbar.Message{Topic: "orders", ID: id, Payload: []byte(payload)}
		must.Succeed(t, publisher.Publish(t.Context(), []*yekbar.Message{m}))
	}
	i.followRepairFromBroker(func(app *service.Service[pgx.Tx]) { copyFromKafka(t.Context(), app, kafka) })
}

// An incident is a shop whose handler takes stock, plans a charge, and adds a message to the outbox.
type incident struct {
	*manual.Shop
	provider

	t    *testing.T
	page *manual.Page
	open func(*service.Service[pgx.Tx]) broker.Source
	send func(id, payload string)

	config     yekbar.Config
	takesTwice atomic.Bool // the bug
}

func newIncident(t *testing.T, page *manual.Page) *incident {
	i := &incident{t: t, page: page}
	i.Shop = manual.NewShop(t, i.page)
	i.send = i.Send
	i.open = func(app *service.Service[pgx.Tx]) broker.Source {
		return service.OpenSource(t.Context(), app, natsbroker.OpenSource, i.SourceURL())
	}
	return i
}

// newService has no relay, so that the outbox keeps all its messages for the test.
func (i *incident) newService(consumer string) *service.Service[pgx.Tx] {
	app := service.New(i.Store, service.Config{Logger: i.Log.Logger()})
	charges := app.Effect("charge-card", i.charge, nil)
	box := app.OutboxWithoutRelay(outbox.Config{Source: "/inventory"})

	handle := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if i.takesTwice.Load() {
			o.Units *= 2
		}
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		if err := charges.Plan(ctx, tx, &yekbar.Message{Payload: []byte(m.ID)}); err != nil {
			return err
		}
		return box.Add(ctx, tx, &yekbar.Message{Topic: "taken", Type: "taken", Payload: []byte(m.ID)})
	}
	app.Consume(consumer, i.open(app), yekbar.JSON(handle), i.config, worker.Config{MaxAttempts: 1})
	return app
}

const deadLetters = `SELECT count(*) FROM yekbar.held_messages WHERE state = 'dead'`

func (i *incident) followRepairFromBroker(addCopy func(*service.Service[pgx.Tx])) {
	const charged = "order-1 order-2 order-3 order-4 order-5"
	stop := i.Start(i.newService("inventory"))
	i.applyWrongly()

	// The fix. A copy of a damaged order comes after the period.
	i.takesTwice.Store(false)
	nowIs(i.t, i.page, i.Shop, "2027-01-01 17:00Z")
	i.send("order-3", tea(3))
	i.send("order-5", tea(5))
	i.AwaitNumber(teaInStock, 76)
	stop()

	i.page.Run(`psql "$DATABASE_URL" -c "CREATE TABLE copied_orders`)
	app := i.newService("inventory")
	addCopy(app)
	stop = i.Start(app)
	i.page.Run(`psql "$DATABASE_URL" -c "CREATE VIEW damaged`)
	i.page.Await("psql")

	// The correction runs twice, which must change nothing.
	i.page.Run(`psql "$DATABASE_URL" -c "WITH`)
	correction, _, _ := strings.Cut(i.page.Block("console", "WITH"), "\nUPDATE")
	i.page.Must(strings.TrimPrefix(correction, "$ "))
	i.AwaitNumber(teaInStock, 85)

	i.wantCharged(i.t, i.Shop, charged)
	i.wantOutbox(5, 5)
	stop()
}

// applyWrongly applies order-1 rightly, and order-2 to order-4 with the bug. Order n has n units.
func (i *incident) applyWrongly() {
	// order-2 is sent before the period, but replayed in it.
	i.Exec(`UPDATE stock SET sku = 'none'`)
	i.send("order-2", tea(2))
	i.AwaitNumber(deadLetters, 1)
	i.Exec(`UPDATE stock SET sku = 'tea'`)
	i.send("order-1", tea(1))
	i.AwaitNumber(teaInStock, 99)

	nowIs(i.t, i.page, i.Shop, "2027-01-01 09:00Z")
	i.takesTwice.Store(true)
	i.page.Must("yekbar dead replay inventory order-2 --reason test")
	i.send("order-1", tea(1))
	i.send("order-3", tea(3))
	i.send("order-4", tea(4))
	i.send("order-4", tea(4))
	i.send("dead", "not JSON")
	i.send("discarded", `{"sku": "coffee", "units": 1}`)
	i.AwaitNumber(teaInStock, 81)
	i.AwaitNumber(deadLetters, 2)
	i.page.Must("yekbar dead discard inventory discarded --reason test")
}

// nowIs lets a time on the page stand for the database's present time.
func nowIs(t *testing.T, page *manual.Page, shop *manual.Shop, shown string) {
	var now string
	must.Succeed(t, shop.Pool.QueryRow(t.Context(), `SELECT clock_timestamp()::text`).Scan(&now))
	page.Replace(shown, now)
}

func (i *incident) wantOutbox(messages, ids int) {
	i.t.Helper()
	i.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, messages)
	i.AwaitNumber(`SELECT count(DISTINCT event_id) FROM yekbar.outbox_messages`, ids)
}
