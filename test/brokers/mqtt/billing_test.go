package mqtt_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	billingRole = "billing"

	chargingSessions   = 3000
	readingsPerSession = 4
	allReadings        = chargingSessions * readingsPerSession
	// atOnce sessions charge at the same time.
	atOnce = 50
	// The chargers wait while mostUnbilled readings are not applied, so that a slow machine doesn't
	// overflow the sessions of both replicas. A slow reading outlasts the 1,000 messages of a session.
	mostUnbilled = 600
	slowFor      = 1500
)

// A reading is what a charger reports of a session.
type reading struct {
	Session, Cents int
	Failures       int // of its first attempts
	SlowUntil      int // its handler waits until so many readings are published
}

// readingAt returns the reading with this number, from 0.
func readingAt(n int) reading {
	round, inRound := n/(atOnce*readingsPerSession), n%(atOnce*readingsPerSession)
	r := reading{Session: round*atOnce + inRound%atOnce, Cents: 1 + n*7919%997}
	if n%307 == 100 {
		r.Failures = 2
	}
	if n%2500 == 333 {
		r.SlowUntil = n + slowFor
	}
	return r
}

type billingConfig struct{ Database, Broker string }

// runBilling is a replica, with the manual's set-up and default settings.
func runBilling(ctx context.Context, c billingConfig, _ <-chan string) error {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	pool, err := pgxstore.Open(ctx, c.Database)
	if err != nil {
		return err
	}
	defer pool.Close()

	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{})
	source := service.OpenSource(ctx, app, mqttbroker.OpenSource, c.Broker)
	app.Consume("billing", source, yekbar.JSON(bill), yekbar.Config{Scope: yekbar.ScopeGlobal}, worker.Config{})
	return app.Run(ctx)
}

func bill(ctx context.Context, tx pgx.Tx, m *yekbar.Message, r reading) error {
	const add = `UPDATE bills SET cents = cents + $2, readings = readings + 1 WHERE session = $1`
	if _, err := tx.Exec(ctx, add, r.Session, r.Cents); err != nil {
		return err
	}
	if attempt, _ := yekbar.AttemptOf(ctx, m); attempt <= r.Failures {
		return errors.New("the tariff is not known yet")
	}

	for published := 0; published < r.SlowUntil; <-time.After(100 * time.Millisecond) {
		if err := tx.QueryRow(ctx, `SELECT published FROM chargers`).Scan(&published); err != nil {
			return err
		}
	}
	return nil
}

// A billingRun has the chargers, the servers and the replicas.
type billingRun struct {
	*testing.T
	database  string
	pool      *pgxpool.Pool
	server    *servers.Server
	chargers  broker.Publisher
	published int
}

func (b *billingRun) startReplica(number int) *subprocess.Process {
	b.Helper()
	url := fmt.Sprintf("%s/chargers/%%2B/readings?client_id=billing-%d", b.server.URL(), number)
	p := subprocess.Start(b, billingRole, billingConfig{Database: b.database, Broker: url})
	must.Get(p.Wait(time.Minute, "the start", func(line string) bool { return strings.Contains(line, "msg=consuming") }))
	return p
}

// publishUntil publishes the readings up to a number. Some are sent twice.
func (b *billingRun) publishUntil(end int) {
	b.Helper()
	for b.published < end {
		var ms []*yekbar.Message
		for n := b.published; n < b.published+atOnce; n++ {
			r := readingAt(n)
			ms = append(ms, &yekbar.Message{
				ID: fmt.Sprint("reading-", n), Topic: fmt.Sprintf("chargers/C%d/readings", r.Session%atOnce),
				OrderingKey: fmt.Sprint(r.Session), Payload: must.Get(json.Marshal(r)),
			})
		}
		ms = append(ms, ms[0])

		b.awaitBilled(b.published - mostUnbilled)
		must.Succeed(b, await.Poll(b.Context(), time.Minute, func(ctx context.Context) error { return b.chargers.Publish(ctx, ms) }))
		b.published += atOnce
		must.Get(b.pool.Exec(b.Context(), `UPDATE chargers SET published = $1`, b.published))
	}
}

func (b *billingRun) awaitBilled(want int) {
	b.Helper()
	var billed int
	if !await.Within(2*time.Minute, func() bool {
		must.Succeed(b, b.pool.QueryRow(b.Context(), `SELECT sum(readings) FROM bills`).Scan(&billed))
		return billed >= want
	}) {
		b.Fatalf("only %d of %d published readings are billed", billed, b.published)
	}
}

func TestABillingRun(t *testing.T) {
	servers.Long(t)
	b := &billingRun{T: t, database: servers.PostgreSQL(t), server: servers.StartMosquitto(t, servers.Options{})}
	b.pool = must.Get(pgxstore.Open(t.Context(), b.database))
	defer b.pool.Close()
	store := pgxstore.New(b.pool, pgxstore.Config{})
	must.Succeed(t, store.Migrate(t.Context()))
	must.Get(b.pool.Exec(t.Context(), fmt.Sprintf(`
		CREATE TABLE chargers AS SELECT 0 AS published;
		CREATE TABLE bills (session int PRIMARY KEY, cents int DEFAULT 0, readings int DEFAULT 0);
		INSERT INTO bills SELECT generate_series(0, %d)`, chargingSessions-1)))
	b.chargers = publisher(t, b.server.URL())

	first, second := b.startReplica(1), b.startReplica(2)
	b.publishUntil(1000)

	// Each replica is killed, and then both at once.
	must.Succeed(t, first.Kill())
	b.publishUntil(1200)
	first = b.startReplica(1)
	b.publishUntil(2500)
	must.Succeed(t, second.Kill())
	second = b.startReplica(2)
	b.publishUntil(4500)
	must.Succeed(t, errors.Join(first.Kill(), second.Kill()))
	first, second = b.startReplica(1), b.startReplica(2)
	b.publishUntil(6000)

	must.Succeed(t, b.server.Restart())
	b.publishUntil(8500)

	// The second replica stops for good, and its session fills up.
	must.Succeed(t, second.Terminate())
	b.publishUntil(10000)
	must.Succeed(t, first.Kill())
	first = b.startReplica(1)
	b.publishUntil(allReadings)
	b.awaitBilled(allReadings)
	must.Succeed(t, first.Terminate())

	b.checkBills()
	for h, err := range store.Held(t.Context(), yekbar.HeldFilter{}) {
		t.Errorf("the message %s is held as %s", must.Get(h, err).MessageID, h.Reason)
	}
	if all := must.Get(losses.Read(t.Context(), whole.Backend(store))); len(all) > 0 {
		t.Errorf("losses are reported: %v", all)
	}
}

func (b *billingRun) checkBills() {
	want := make([]int, chargingSessions)
	for n := range allReadings {
		r := readingAt(n)
		want[r.Session] += r.Cents
	}

	var session, cents int
	rows := must.Get(b.pool.Query(b.Context(), `SELECT session, cents FROM bills`))
	must.Get(pgx.ForEachRow(rows, []any{&session, &cents}, func() error {
		if cents != want[session] {
			b.Errorf("session %d has %d cents, want %d", session, cents, want[session])
		}
		return nil
	}))
}
