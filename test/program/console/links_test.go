package console_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

func linksMust(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A linkSender handles messages. By its Type, a message adds one to the outbox, plans an
// effect, or does nothing. One with the Subject "fail" fails after that.
type linkSender interface {
	ProcessBatch(context.Context, []*yekbar.Message) []yekbar.BatchResult
	Process(context.Context, *yekbar.Message) (yekbar.Result, error)
}

func newLinkSender[Tx any](t testing.TB, store yekbar.Store[Tx]) linkSender {
	t.Helper()
	box, err := outbox.New(store, outbox.Config{})
	linksMust(t, err)
	charge, err := effect.New("charge-card", store, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{})
	linksMust(t, err)
	payload := []byte(strings.Repeat("x", 256))
	c, err := yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx Tx, m *yekbar.Message) (err error) {
		switch m.Type {
		case "add":
			err = box.Add(ctx, tx, &yekbar.Message{Topic: "stock.taken", Payload: payload})
		case "plan":
			err = charge.Plan(ctx, tx, &yekbar.Message{Payload: payload})
		}
		if err == nil && m.Subject == "fail" {
			err = yekbar.Permanent(errors.New("it fails"))
		}
		return err
	}, yekbar.Config{})
	linksMust(t, err)
	return c
}

// countedSenders returns a sender of each store for PostgreSQL. Each has one connection.
func countedSenders(t testing.TB, url string, links bool, counter *trips.Counter) map[string]linkSender {
	t.Helper()
	c, err := pgxpool.ParseConfig(url)
	linksMust(t, err)
	dial := c.ConnConfig.DialFunc
	c.MaxConns, c.ConnConfig.DialFunc = 1, func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return counter.Conn(conn), nil
	}
	c.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	pgxstore.Guard(c)
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	linksMust(t, err)
	t.Cleanup(pool.Close)
	noPing := stdlib.OptionShouldPing(func(context.Context, stdlib.ShouldPingParams) bool { return false })
	db := sql.OpenDB(sqlstore.Guard(stdlib.GetConnector(*c.ConnConfig, noPing)))
	t.Cleanup(func() { linksMust(t, db.Close()) })
	store := pgxstore.New(pool, pgxstore.Config{Links: links})
	linksMust(t, store.Migrate(t.Context()))
	return map[string]linkSender{
		"pgxstore": newLinkSender[pgx.Tx](t, store),
		"sqlstore": newLinkSender[*sql.Tx](t, sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{Links: links})),
	}
}

func TestLinksOnPostgreSQL(t *testing.T) {
	t.Parallel()
	url, counter, ctx := servers.PostgreSQL(t), new(trips.Counter), t.Context()
	off, on := countedSenders(t, url, false, counter), countedSenders(t, url, true, counter)
	reader := whole.Backend(sqlstore.New(drivers.Named(t, "pgx").Open(t, url, false), sqlstore.PostgreSQL, sqlstore.Config{})).Trail()
	n := 0
	tripsOf := func(sender linkSender, does string) (trips int64) {
		for range 2 { // the first one prepares statements
			n++
			before := counter.Count()
			_, err := sender.Process(ctx, &yekbar.Message{ID: strconv.Itoa(n), Type: does})
			linksMust(t, err)
			trips = counter.Count() - before
		}
		return trips
	}
	for name := range on {
		for _, does := range []string{"add", "plan"} {
			if without, with := tripsOf(off[name], does), tripsOf(on[name], does); with != without {
				t.Errorf("%s, %s: %d round trips with links, and %d without", name, does, with, without)
			}

			// pgxstore drops the queued statements of the member that fails, or starts again without it.
			ids := []string{name + does + "1", name + does + "2", name + does + "3"}
			on[name].ProcessBatch(ctx, []*yekbar.Message{{ID: ids[0], Type: does}, {ID: ids[1], Type: does, Subject: "fail"}, {ID: ids[2], Type: does}})
			for i, want := range []int{1, 0, 1} {
				if links, err := reader.Consequences(ctx, ids[i:i+1], 10); err != nil || len(links) != want {
					t.Errorf("%s, %s: member %d of a batch has the links %+v, want %d; error %v", name, does, i, links, want, err)
				}
			}
		}
	}
}

func TestCheckSaysWhatLinksLack(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		ctx, dsn := t.Context(), d.DSN(t)
		db := d.Open(t, dsn, true)
		off, on := sqlstore.New(db, d.Dialect, sqlstore.Config{}), sqlstore.New(db, d.Dialect, sqlstore.Config{Links: true})
		linksMust(t, off.Migrate(ctx))
		linksMust(t, on.Check(ctx))
		if d.Dialect == sqlstore.SQLite {
			return
		}

		user := servers.UniqueName("clerk")
		exec := func(texts ...string) {
			for _, text := range texts {
				_, err := db.ExecContext(context.WithoutCancel(ctx), text)
				linksMust(t, err)
			}
		}
		scheme, _, _ := strings.Cut(dsn, "//")
		_, server, _ := strings.Cut(dsn, "@")
		if dsn = user + ":" + user + "@" + server; d.Dialect == sqlstore.PostgreSQL {
			dsn = scheme + "//" + dsn
			exec("CREATE ROLE "+user+" LOGIN PASSWORD '"+user+"'", "GRANT USAGE ON SCHEMA yekbar TO "+user,
				"GRANT ALL ON ALL TABLES IN SCHEMA yekbar TO "+user, "REVOKE INSERT ON yekbar.message_links FROM "+user)
			t.Cleanup(func() { exec("DROP OWNED BY "+user, "DROP ROLE "+user) })
		} else {
			exec("CREATE USER " + user + " IDENTIFIED BY '" + user + "'")
			t.Cleanup(func() { exec("DROP USER " + user) })
			var database string
			linksMust(t, db.QueryRowContext(ctx, "SELECT DATABASE()").Scan(&database))
			exec("GRANT SELECT ON `" + database + "`.* TO " + user)
		}
		clerk := d.Open(t, dsn, true)
		linksMust(t, sqlstore.New(clerk, d.Dialect, sqlstore.Config{}).Check(ctx))
		on = sqlstore.New(clerk, d.Dialect, sqlstore.Config{Links: true})
		err := on.Check(ctx)
		if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "GRANT") {
			t.Fatalf("without the right to write links, Check returned %v", err)
		}
		exec(err.Error()[strings.Index(err.Error(), "GRANT"):])
		linksMust(t, on.Check(ctx))
		_, err = whole.Backend(on).Trail().PruneLinks(ctx, 1)
		linksMust(t, err)
	})
}

// BenchmarkLinks measures what a link adds to a message whose handler adds a message of 256
// bytes to the outbox, or plans an effect. One client handles the messages. The variants take
// turns, so that all meet the same load of the machine.
//
// A round has 200 messages. WAL bytes are the difference of pg_current_wal_insert_lsn(), in
// new tables. Large tables write more after a checkpoint, because the hashes spread over
// two indexes. On MariaDB, MySQL and SQLite, a link takes one more statement.
func BenchmarkLinks(b *testing.B) {
	run := func(name string, off, on linkSender, counter *trips.Counter, wal func() float64) {
		for _, does := range []string{"add", "plan"} {
			b.Run(name+"/"+does, func(b *testing.B) { measureLinks(b, does, [2]linkSender{off, on}, counter, wal) })
		}
	}
	url, counter := servers.PostgreSQL(b), new(trips.Counter)
	off, on := countedSenders(b, url, false, counter), countedSenders(b, url, true, counter)
	admin := drivers.Named(b, "pgx").Open(b, url, false)
	for _, name := range []string{"pgxstore", "sqlstore"} {
		run(name, off[name], on[name], counter, func() (bytes float64) {
			linksMust(b, admin.QueryRowContext(b.Context(), "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8").Scan(&bytes))
			return bytes
		})
	}
	for _, name := range []string{"mysql", "modernc"} {
		d := drivers.Named(b, name)
		off, db := d.Store(b, sqlstore.Config{})
		on := sqlstore.New(db, d.Dialect, sqlstore.Config{Links: true})
		run(d.Dialect.String(), newLinkSender[*sql.Tx](b, off), newLinkSender[*sql.Tx](b, on), nil, nil)
	}
}

func measureLinks(b *testing.B, does string, senders [2]linkSender, counter *trips.Counter, wal func() float64) {
	const perRound = 200
	var times, bytes, roundTrips [2][]float64
	var ratios []float64
	for b.Loop() {
		for i, sender := range senders {
			if wal != nil {
				bytes[i], roundTrips[i] = append(bytes[i], wal()), append(roundTrips[i], float64(counter.Count()))
			}
			began := time.Now()
			for range perRound {
				_, err := sender.Process(b.Context(), &yekbar.Message{Source: "checkout", ID: messageids.New(time.Now()), Type: does})
				linksMust(b, err)
			}
			times[i] = append(times[i], float64(time.Since(began).Microseconds())/perRound)
			if last := len(bytes[i]) - 1; wal != nil {
				bytes[i][last] = (wal() - bytes[i][last]) / perRound
				roundTrips[i][last] = (float64(counter.Count()) - roundTrips[i][last]) / perRound
			}
		}
		ratios = append(ratios, times[1][len(ratios)]/times[0][len(ratios)])
	}
	middle := func(xs []float64) float64 { return slices.Sorted(slices.Values(xs))[len(xs)/2] }
	b.ReportMetric(0, "ns/op") // the time of a round says nothing
	b.ReportMetric(middle(ratios), "time-ratio")
	for i, variant := range []string{"off", "on"} {
		b.ReportMetric(middle(times[i]), "µs-"+variant)
		if wal != nil {
			b.ReportMetric(middle(bytes[i]), "WAL-"+variant)
			b.ReportMetric(middle(roundTrips[i]), "trips-"+variant)
		}
	}
}
