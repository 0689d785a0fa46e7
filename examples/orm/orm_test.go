package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func Example() {
	main()
	// Output:
	// GORM        applied, then duplicate: 99 left
	// sqlx        applied, then duplicate: 98 left
	// sqlc        applied, then duplicate: 97 left
	// repository  applied, then duplicate: 96 left
}

// A database is a kind of database, and the environment variable with its server's URL.
type database struct {
	name     string
	dialect  sqlstore.Dialect
	variable string
}

var (
	onPostgreSQL = database{"postgresql", sqlstore.PostgreSQL, "YEKBAR_TEST_POSTGRES"}
	onMariaDB    = database{"mariadb", sqlstore.MariaDB, "YEKBAR_TEST_MARIADB"}
	onMySQL      = database{"MySQL", sqlstore.MySQL, "YEKBAR_TEST_MYSQL"}
	onSQLite     = database{"sqlite", sqlstore.SQLite, ""}
)

func databases() []database {
	all := []database{onPostgreSQL, onMariaDB, onSQLite}
	if !testing.Short() && os.Getenv(onMySQL.variable) != "" {
		all = append(all, onMySQL)
	}
	return all
}

func TestEachLibraryOnEachDatabase(t *testing.T) {
	for _, d := range databases() {
		for _, l := range libraries {
			t.Run(d.name+"/"+l.name, func(t *testing.T) {
				t.Parallel()
				f := yekbartest.Fixture[*sql.Tx]{
					Messages: []*yekbar.Message{{ID: "order-1", Payload: []byte("tea")}, {ID: "order-2", Payload: []byte("tea")}},
					New: func(t testing.TB) yekbartest.Instance[*sql.Tx] {
						pool, store := newShop(t, d)
						return yekbartest.Instance[*sql.Tx]{
							Store: store,
							State: yekbartest.Rows(pool, `SELECT id, units FROM stocks`),
							Consumer: func(s yekbar.Store[*sql.Tx]) (*yekbar.Consumer[*sql.Tx], error) {
								return newConsumer(s, must(l.newHandler(pool, d.dialect))), nil
							},
						}
					},
				}
				if testing.Short() {
					f.Skip = []yekbartest.Check{yekbartest.DeliveredAgain, yekbartest.AnotherOrder, yekbartest.AtOnce}
				}
				yekbartest.Run(t, f)
			})
		}
	}
}

func TestARepositoryOnThePoolIsRefused(t *testing.T) {
	pool, store := newShop(t, onSQLite)
	consumer := newConsumer(store, func(ctx context.Context, _ *sql.Tx, _ *yekbar.Message) error {
		return repository{pool, "?"}.takeOne(ctx, "tea")
	})
	if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "order-1"}); !errors.Is(err, yekbar.ErrOutside) {
		t.Errorf("got %v, want ErrOutside", err)
	}
}

// BenchmarkDB measures a message with one UPDATE: on the *sql.Tx, on sqlstore.DB, and there
// between Begin and Commit. They take turns, message by message.
//
// On sqlstore.DB, Begin and Commit are a savepoint.
func BenchmarkDB(b *testing.B) {
	const update = `UPDATE stocks SET units = units - 1 WHERE id = $1`
	pool, store := newShop(b, onPostgreSQL)
	consumers := map[string]*yekbar.Consumer[*sql.Tx]{
		"Tx": newConsumer(store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			_, err := tx.ExecContext(ctx, update, "tea")
			return err
		}),
		"DB": newConsumer(store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			_, err := sqlstore.DB(ctx, tx).ExecContext(ctx, update, "tea")
			return err
		}),
		"DB+Begin": newConsumer(store, must(withRepository(pool, sqlstore.PostgreSQL))),
	}
	took := map[string]time.Duration{}
	for n := 0; b.Loop(); n++ {
		for name, c := range consumers {
			begin := time.Now()
			must(c.Process(b.Context(), &yekbar.Message{ID: name + strconv.Itoa(n), Payload: []byte("tea")}))
			took[name] += time.Since(begin)
		}
	}
	for name, d := range took {
		b.ReportMetric(float64(d.Microseconds())/float64(b.N), "µs/"+name)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newConsumer(s yekbar.Store[*sql.Tx], h handler) *yekbar.Consumer[*sql.Tx] {
	return must(yekbar.NewConsumer("inventory", s, h, yekbar.Config{}))
}

func newShop(t testing.TB, d database) (*sql.DB, *sqlstore.Store) {
	driver, dsn := newDatabase(t, d)
	return openShop(t, d.dialect, driver, dsn)
}

func newDatabase(t testing.TB, d database) (driver, dsn string) {
	driver, dsn = "sqlite", filepath.Join(t.TempDir(), "shop.db")
	switch d.dialect {
	case sqlstore.PostgreSQL:
		driver, dsn = "pgx", yekbartest.Database(t, "pgx", server(t, d.variable))
	case sqlstore.MariaDB:
		driver, dsn = "mysql", yekbartest.Database(t, "mysql", server(t, d.variable))
	}
	return driver, dsn
}

func openShop(t testing.TB, d sqlstore.Dialect, driver, dsn string) (*sql.DB, *sqlstore.Store) {
	pool := must(sqlstore.Open(driver, dsn))
	t.Cleanup(func() { pool.Close() })
	store := sqlstore.New(pool, d, sqlstore.Config{})
	if err := errors.Join(store.Migrate(t.Context()), createTables(t.Context(), pool)); err != nil {
		t.Fatal(err)
	}
	return pool, store
}

// server returns the URL of a server that make test-databases has started.
func server(t testing.TB, variable string) string {
	if os.Getenv(variable) == "" && os.Getenv("YEKBAR_REQUIRE_SERVICES") == "" {
		t.Skipf("NOT TESTED: set %s to the URL of a server", variable)
	}
	return os.Getenv(variable)
}
