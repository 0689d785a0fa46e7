package examples_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func scalingPage() string {
	return string(must.Get(os.ReadFile("../../../docs/production/scale-to-zero.md")))
}

// waitingWork runs the query of docs/production/scale-to-zero.md, and reads its result as KEDA does.
//
// The query stays cheap because each part stops at 1,000 rows. If that many are due but blocked, other
// work may hide behind them. The result is then at least 1, so that a process stays.
func waitingWork(t *testing.T, db *sql.DB, d sqlstore.Dialect) (n float64) {
	t.Helper()
	trigger := map[sqlstore.Dialect]string{sqlstore.PostgreSQL: "postgresql", sqlstore.MariaDB: "mysql"}[d]
	query := regexp.MustCompile("(?s)- type: " + trigger + ".*?query: \\|(.*?)```").FindStringSubmatch(scalingPage())[1]
	must.Succeed(t, db.QueryRowContext(t.Context(), query).Scan(&n))
	return n
}

// A backlog is a database whose waiting work a test changes.
type backlog struct {
	*testing.T
	dialect sqlstore.Dialect
	store   *sqlstore.Store
	db      *sql.DB
}

func withEachBacklog(t *testing.T, test func(backlog)) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		store, db := d.Store(t, sqlstore.Config{})
		test(backlog{t, d.Dialect, store, db})
	})
}

func (b backlog) want(n float64, after string) {
	b.Helper()
	began := time.Now()
	got := waitingWork(b.T, b.db, b.dialect)
	b.Logf("%s: %v", after, time.Since(began).Round(time.Millisecond))
	if got != n {
		b.Errorf("%s: the query counts %v, want %v", after, got, n)
	}
}

func (b backlog) hold(consumer, key string, state yekbar.State, delay time.Duration) {
	reason := map[yekbar.State]string{yekbar.StateParked: yekbar.ReasonDelayed, yekbar.StateDead: yekbar.ReasonPermanent}[state]
	must.Get(whole.Backend(b.store).Hold(b.Context(), &yekbar.HeldMessage{
		Consumer: consumer, MessageID: servers.UniqueName("m"), State: state, Reason: reason,
		Delay: delay, Ordered: key != "", Message: yekbar.Message{OrderingKey: key},
	}, storage.AnyVersion))
}

func (b backlog) table(name string) string {
	return schema.Names{}.Table(b.dialect, name)
}

// passTime makes all times of a table due.
func (b backlog) passTime(table string) {
	must.Get(b.db.Exec("UPDATE " + b.table(table) + " SET due_at = '2020-01-01' WHERE due_at IS NOT NULL"))
}

var ada = yekbar.Actor{Name: "ada", Reason: "a test"}

func TestTheScalingQueryCountsHeldMessagesThatCanRun(t *testing.T) {
	withEachBacklog(t, func(b backlog) {
		b.want(0, "empty tables")

		b.hold("inventory", "ada", yekbar.StateDead, 0)
		b.hold("inventory", "ada", yekbar.StateParked, 0)
		b.hold("inventory", "bob", yekbar.StateParked, time.Hour)
		b.hold("inventory", "bob", yekbar.StateParked, 0)
		b.want(0, "a dead message, a later retry, and one message behind each")

		b.hold("charge", "", yekbar.StateParked, 0)
		b.want(1, "a call of an effect whose worker has never run")
		must.Get(whole.Backend(b.store).TakeDue(b.Context(), "charge", 1, time.Hour))
		b.want(0, "the call is leased")

		b.passTime(schema.HeldMessages)
		b.want(2, "the lease has ended, and the retry is due")
		must.Succeed(b, b.store.SetPaused(b.Context(), "inventory", true, ada))
		b.want(1, "the consumer is paused")
	})
}

func TestTheScalingQueryCountsTheOutbox(t *testing.T) {
	withEachBacklog(t, func(b backlog) {
		ctx, queue := b.Context(), whole.Backend(b.store).OutboxQueue()
		add := func(keys ...string) {
			must.Succeed(b, b.store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) (err error) {
				box := must.Get(outbox.New(b.store, outbox.Config{}))
				for _, key := range keys {
					err = errors.Join(err, box.AddJSON(ctx, tx, "orders", key, 1))
				}
				return err
			}))
		}
		add("", "ada", "bob")
		b.want(3, "new messages")

		lanes := must.Get(queue.Lease(ctx, "relay", nil, time.Hour)).Lanes
		rows := must.Get(queue.Read(ctx, must.Get(queue.Next(ctx, lanes, 0, 10)).Rows))
		must.Get(queue.Settle(ctx, []outboxtable.Settled{
			{Row: rows[0], Err: "refused", Next: time.Hour},
			{Row: rows[1], Err: "refused", Next: time.Hour, Hold: true},
			{Row: rows[2], Err: "refused", Dead: true, Hold: true},
		}, false))
		add("ada", "bob")
		b.want(0, "two later retries, a dead message, and messages behind them")

		b.passTime(schema.OutboxMessages)
		b.passTime(schema.OutboxKeys)
		b.want(2, "the retries are due")
		must.Succeed(b, whole.Backend(b.store).PauseRelays(ctx, true))
		b.want(0, "the relays are paused")
	})
}

// With -v it prints the times of test/program/BENCHMARKS.md.
func TestTheScalingQueryOnLargeTables(t *testing.T) {
	servers.Long(t)
	withEachBacklog(t, func(b backlog) {
		const copied = "consumer_name, state, reason, attempts, errors, due_at, topic, ordering_key, ordered, key_hash, " +
			"event_id, event_source, event_type, event_subject, headers"
		held := b.table(schema.HeldMessages)

		b.hold("dead", "", yekbar.StateDead, 0)
		b.hold("later", "", yekbar.StateParked, time.Hour)
		b.hold("paused", "", yekbar.StateParked, 0)
		b.hold("blocked", "ada", yekbar.StateParked, 0)
		for round := range 16 { // each one doubles the rows
			must.Get(b.db.Exec(fmt.Sprintf("INSERT INTO %[1]s (message_id, %[2]s) SELECT CONCAT('%[3]d-', position), %[2]s FROM %[1]s", held, copied, round)))
		}
		analyze := map[sqlstore.Dialect]string{sqlstore.PostgreSQL: "ANALYZE ", sqlstore.MariaDB: "ANALYZE TABLE "}[b.dialect]
		must.Get(b.db.Exec(analyze + held))
		must.Get(whole.Backend(b.store).TakeDue(b.Context(), "blocked", 1, time.Hour))

		pause := func(consumer string, paused bool) {
			must.Succeed(b, b.store.SetPaused(b.Context(), consumer, paused, ada))
		}
		pause("paused", true)
		b.want(1, "too many are blocked to tell")
		pause("blocked", true)
		b.want(0, "nothing can run")
		pause("paused", false)
		b.want(1000, "a backlog is due")
	})
}
