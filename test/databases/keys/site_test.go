// Package keys_test tests and measures how parked messages with many ordering keys drain.
package keys_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const consumer = "shop"

// A site is a store with a new database. It fills the tables in SQL, which is much faster.
type site struct {
	testing.TB
	store   yekbar.Store[any]
	backend storage.Backend
	db      *sql.DB        // has the store's connections
	another func() *sql.DB // opens other connections
	dialect schema.Dialect
	filled  int // how many messages
}

// newSite opens pgxstore, or sqlstore with the driver of this name.
func newSite(t testing.TB, name string, conns int) *site {
	if name != "pgxstore" {
		return newSQLSite(t, drivers.Named(t, name), conns)
	}

	c, err := pgxpool.ParseConfig(servers.PostgreSQL(t))
	must.Succeed(t, err)
	c.MaxConns = int32(conns)
	pgxstore.Guard(c)
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	must.Succeed(t, err)
	t.Cleanup(pool.Close)

	another := func() *sql.DB { return drivers.Named(t, "pgx").Open(t, c.ConnString(), false) }
	return prepareSite(t, anyTx(pgxstore.New(pool, pgxstore.Config{})), another)
}

func newSQLSite(t testing.TB, d drivers.Driver, conns int) *site {
	var c sqlstore.Config
	if conns == 1 && d.Dialect == sqlstore.SQLite {
		c.AllowUnguarded = "the guard would hide SQLite's counters"
	}
	dsn := d.DSN(t)
	db := d.Open(t, dsn, c.AllowUnguarded == "")
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)

	another := func() *sql.DB { return d.Open(t, dsn, false) }
	return prepareSite(t, anyTx(sqlstore.New(db, d.Dialect, c)), another)
}

// prepareSite creates the tables.
func prepareSite(t testing.TB, store yekbar.Store[any], another func() *sql.DB) *site {
	s := &site{TB: t, store: store, backend: whole.Backend(store), another: another}
	s.db, s.dialect, _ = whole.SQLOf(store).Database()
	must.Succeed(s, whole.SQLOf(store).Migrate(t.Context()))
	rows := make([]string, 1000)
	for n := range rows {
		rows[n] = fmt.Sprintf("(%d)", n)
	}
	s.exec("CREATE TABLE numbers (n INTEGER PRIMARY KEY)")
	s.exec("INSERT INTO numbers (n) VALUES " + strings.Join(rows, ", "))
	return s
}

func anyTx[Tx any](s yekbar.Store[Tx]) yekbar.Store[any] {
	return yekbar.MapTx(s, func(_ context.Context, tx Tx) (any, error) { return tx, nil }, func(tx any) (Tx, error) { return tx.(Tx), nil })
}

func (s *site) exec(text string) {
	s.Helper()
	_, err := s.db.ExecContext(s.Context(), sqltext.Statement(s.dialect, schema.Names{}, text))
	must.Succeed(s, err)
}

// The years in which a batch is due.
const (
	oldest = 2001
	old    = 2002
	notDue = 2200
	dead   = 0
)

// A batch is n held messages, which are due a millisecond after each other.
type batch struct {
	name string // their IDs begin with it
	n    int
	key  string // SQL for the ordering key of message i, counted from 0; "": they keep no order
	year int
}

// fill inserts held messages, and their claims if asked to.
func (s *site) fill(claims bool, batches ...batch) { s.fillFor(consumer, claims, batches...) }

// fillFor is fill for any consumer. Tests that count reads must not move rows to a consumer with
// UPDATE. PostgreSQL reads their old index entries for as long as an older transaction
// is open, even one in another test's database.
func (s *site) fillFor(consumer string, claims bool, batches ...batch) {
	for _, b := range batches {
		key, state, hash := b.key, "'parked'", "NULL"
		due := map[schema.Dialect]string{
			schema.PostgreSQL: "timestamptz '%d-01-01Z' + (i + %d) * interval '1 ms'",
			schema.MariaDB:    "TIMESTAMP '%d-01-01 00:00:00' + INTERVAL (i + %d) * 1000 MICROSECOND",
			schema.SQLite:     "strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', '%d-01-01', ((i + %d) / 1000.0) || ' seconds')",
		}[s.dialect]
		if due = fmt.Sprintf(due, b.year, s.filled); b.year == dead {
			due, state = "NULL", "'dead'"
		}
		if key == "" {
			key = "''"
		} else {
			hash = fmt.Sprintf(map[schema.Dialect]string{
				schema.PostgreSQL: "substr(sha256(convert_to(%s, 'UTF8')), 1, 16)",
				schema.MariaDB:    "UNHEX(LEFT(SHA2(%s, 256), 32))",
				schema.SQLite:     "hash_key(%s)",
			}[s.dialect], key)
		}
		id := fmt.Sprintf("CONCAT('%s-', i + %d)", b.name, s.filled)
		from := fmt.Sprintf(" FROM (SELECT a.n * 1000 + b.n AS i FROM numbers a, numbers b WHERE a.n * 1000 < %d) x WHERE i < %[1]d ORDER BY i", b.n)
		s.exec("INSERT INTO {held_messages} (consumer_name, message_id, event_id, state, due_at, ordering_key, ordered, key_hash, " +
			"reason, attempts, errors, topic, event_source, event_type, event_subject, headers) SELECT " +
			strings.Join([]string{"'" + consumer + "'", id, id, state, due, key, fmt.Sprint(b.key != ""), hash}, ", ") +
			", 'planned', 0, '[]', 'orders', '', '', '', '[]'" + from)
		if claims {
			s.exec("INSERT INTO {processed_messages} (consumer_name, message_id, state) SELECT '" + consumer + "', " + id + ", " + state + from)
		}
		s.filled += b.n
	}
}

func (s *site) analyze() {
	s.exec(map[schema.Dialect]string{
		schema.PostgreSQL: "VACUUM ANALYZE {held_messages}, {processed_messages}",
		schema.MariaDB:    "ANALYZE TABLE {held_messages}, {processed_messages}",
		schema.SQLite:     "ANALYZE",
	}[s.dialect])
}
