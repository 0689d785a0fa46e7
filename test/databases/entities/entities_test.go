// Package entities_test runs consumers with Config.Entity side by side, on real databases.
package entities_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

type consumer interface {
	ProcessBatch(context.Context, []*yekbar.Message) []yekbar.BatchResult
	WhyAlone() error
	Check(context.Context) error
}

// A database has a table of states, each with a version and a count of its steps back.
type database struct {
	testing.TB
	*sql.DB
	store *sqlstore.Store
	// newConsumer has a pool of its own, as a process has.
	newConsumer func(yekbar.Config) (consumer, error)
}

const states = 10

var stores = []string{"pgxstore", "pgx", "mysql", "MySQL", "modernc"}

func newDatabase(t testing.TB, store string) database {
	d, ok := drivers.Find(store)
	if !ok {
		d = drivers.Named(t, "pgx")
	}
	dsn := d.DSN(t)
	db := database{TB: t, DB: d.Open(t, dsn, true)}
	db.store = sqlstore.New(db.DB, d.Dialect, sqlstore.Config{})
	must.Succeed(t, db.store.Migrate(t.Context()))
	db.exec("CREATE TABLE states (id INT PRIMARY KEY, version INT, back INT)")
	for id := range states {
		db.exec(fmt.Sprintf("INSERT INTO states VALUES (%d, 0, 0)", id))
	}
	update := "UPDATE states SET back = back + CASE WHEN version > ? THEN 1 ELSE 0 END, version = ? WHERE id = ?"
	if d.Dialect == sqlstore.PostgreSQL {
		update = "UPDATE states SET back = back + CASE WHEN version > $1 THEN 1 ELSE 0 END, version = $2 WHERE id = $3"
	}
	type state struct{ Row, V int }
	db.newConsumer = func(c yekbar.Config) (consumer, error) {
		if ok {
			return yekbar.NewConsumer("addresses", sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{}),
				yekbar.JSON(func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message, s state) error {
					_, err := tx.ExecContext(ctx, update, s.V, s.V, s.Row)
					return err
				}), c)
		}
		pool, err := pgxstore.Open(t.Context(), dsn)
		must.Succeed(t, err)
		t.Cleanup(pool.Close)
		return yekbar.NewConsumer("addresses", pgxstore.New(pool, pgxstore.Config{}),
			yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, s state) error {
				_, err := tx.Exec(ctx, update, s.V, s.V, s.Row)
				return err
			}), c)
	}
	return db
}

func (db database) exec(text string) {
	_, err := db.ExecContext(db.Context(), text)
	must.Succeed(db, err)
}

func (db database) number(text string) (n int) {
	must.Succeed(db, db.QueryRowContext(db.Context(), text).Scan(&n))
	return n
}

func message(entity, version int) *yekbar.Message {
	return &yekbar.Message{ID: fmt.Sprintf("%026d-%09d", entity, version), Payload: fmt.Appendf(nil, `{"id": "%036d", "row": %d, "v": %d}`, entity, entity%states, version)}
}

var guard = yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v"), Timeout: time.Minute}

// deliver repeats messages that fail through no fault of their own.
func deliver(t testing.TB, c consumer, ms []*yekbar.Message) {
	for try := 0; len(ms) > 0; try++ {
		var again []*yekbar.Message
		for i, r := range c.ProcessBatch(t.Context(), ms) {
			if yekbar.CountsAsAttempt(r.Err) || r.Err != nil && try == 100 {
				t.Error(r.Err)
			} else if r.Err != nil {
				again = append(again, ms[i])
			}
		}
		ms = again
	}
}

func TestNoStateGoesBack(t *testing.T) {
	const versions = 30
	race := func(t *testing.T, store string, config yekbar.Config) (stepsBack int) {
		db, random, batches := newDatabase(t, store), rand.New(rand.NewPCG(1, 2)), []int{1, 1, 5, 20}
		shares := make([][]*yekbar.Message, len(batches))
		for i := range states * versions {
			to := random.IntN(len(shares))
			shares[to] = slices.Insert(shares[to], max(0, len(shares[to])-random.IntN(10)), message(i%states, 1+i/states))
		}
		var wg sync.WaitGroup
		for i, batch := range batches {
			c, err := db.newConsumer(config)
			must.Succeed(t, err)
			wg.Go(func() {
				for ms := range slices.Chunk(shares[i], batch) {
					deliver(t, c, ms)
				}
				if err := c.WhyAlone(); err != nil {
					t.Errorf("the consumer has stopped its batches: %v", err)
				}
			})
		}
		wg.Wait()
		return db.number("SELECT SUM(back) FROM states") + versions - db.number("SELECT MIN(version) FROM states")
	}
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			if n := race(t, store, guard); n != 0 {
				t.Errorf("states went back, or missed their last version, %d times", n)
			}
		})
	}
	if race(t, "modernc", yekbar.Config{Timeout: time.Minute}) == 0 {
		t.Error("no state went back without the guard, so this test shows nothing")
	}
}

// Three features meet: the guard, a batch, and a trigger that adds to the outbox.
func TestASkippedMessageSendsNothing(t *testing.T) {
	const args = `('states', 'key', 'changed', '{"ordered": true}')`
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			db, action, outbox := newDatabase(t, store), "CALL yekbar_outbox_add"+args, "yekbar_outbox_messages"
			switch store {
			case "pgxstore", "pgx":
				db.exec("CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM yekbar.outbox_add" + args + "; RETURN NULL; END $$")
				action, outbox = "EXECUTE FUNCTION announce()", "yekbar.outbox_messages"
			case "modernc":
				action = "BEGIN INSERT INTO yekbar_outbox_add VALUES " + args + "; END"
			}
			must.Succeed(t, db.store.InstallOutboxSQL(t.Context()))
			db.exec("CREATE TRIGGER announce AFTER UPDATE ON states FOR EACH ROW " + action)
			c, err := db.newConsumer(guard)
			must.Succeed(t, err)
			deliver(t, c, []*yekbar.Message{message(1, 8), message(1, 7), message(1, 9), message(1, 8)})
			if n := db.number("SELECT COUNT(*) FROM " + outbox); n != 2 {
				t.Errorf("the outbox has %d messages, want those of versions 8 and 9", n)
			}
			must.Succeed(t, c.WhyAlone())
		})
	}
}

// yekbartest advises Config.Entity for a handler whose last message wins.
func TestAGuardedConsumerPassesYekbartest(t *testing.T) {
	yekbartest.Run(t, yekbartest.Fixture[*sql.Tx]{
		Messages: []*yekbar.Message{message(1, 8), message(1, 7), message(1, 9)},
		New: func(t testing.TB) yekbartest.Instance[*sql.Tx] {
			db := newDatabase(t, "modernc")
			save := func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message, s struct{ V int }) error {
				_, err := tx.ExecContext(ctx, "UPDATE states SET version = ?", s.V)
				return err
			}
			return yekbartest.Instance[*sql.Tx]{
				Store: db.store,
				Consumer: func(s yekbar.Store[*sql.Tx]) (*yekbar.Consumer[*sql.Tx], error) {
					return yekbar.NewConsumer("addresses", s, yekbar.JSON(save), guard)
				},
				State: func(context.Context) (string, error) {
					return fmt.Sprint(db.number("SELECT MAX(version) FROM states")), nil
				},
			}
		},
	})
}

func TestTheHandlerKeepsItsLockTimeout(t *testing.T) {
	s, _ := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
	var got string
	c, err := yekbar.NewConsumer("addresses", s, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		return tx.QueryRowContext(ctx, "SHOW lock_timeout").Scan(&got)
	}, guard)
	must.Succeed(t, err)
	deliver(t, c, []*yekbar.Message{message(1, 1), message(2, 1)})
	if got != "0" {
		t.Errorf("the handler's lock_timeout is %q, want the server's 0", got)
	}
}

// BenchmarkGuard alternates a consumer with the guard and one without. Each message has a
// new entity; its name and the ID have 36 bytes.
//
// The guard needs one more round trip on PostgreSQL, and four more statements on MariaDB
// and MySQL. That doubles for a batch in which an entity rises twice.
func BenchmarkGuard(b *testing.B) {
	for _, store := range stores {
		for _, batch := range []int{1, 100} {
			b.Run(fmt.Sprint(store, "/batch=", batch), func(b *testing.B) {
				db, took := newDatabase(b, store), [2]time.Duration{}
				without, err := db.newConsumer(yekbar.Config{})
				must.Succeed(b, err)
				with, err := db.newConsumer(guard)
				must.Succeed(b, err)
				for b.Loop() {
					for i, c := range []consumer{without, with} {
						ms := make([]*yekbar.Message, batch)
						for j := range ms {
							ms[j] = message(rand.Int(), 1)
						}
						began := time.Now()
						deliver(b, c, ms)
						took[i] += time.Since(began)
					}
				}
				n := float64(b.N * batch)
				b.ReportMetric(float64(took[0].Microseconds())/n, "µs/without")
				b.ReportMetric(float64(took[1].Microseconds())/n, "µs/with")
				if store == "pgxstore" {
					b.ReportMetric(float64(db.number("SELECT pg_total_relation_size('yekbar.entity_versions')"))/n, "B/entity")
				}
			})
		}
	}
}
