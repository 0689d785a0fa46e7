package pgxstore_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// pgxModes are all query modes of pgx.
var pgxModes = []pgx.QueryExecMode{
	pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec,
	pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol,
}

// pgxFixture opens stores for the suite storetest.
type pgxFixture struct {
	// database creates a database and returns its URL. nil: servers.PostgreSQL.
	database func(testing.TB) string
	mode     pgx.QueryExecMode
	config   pgxstore.Config
}

func (f pgxFixture) suite() storetest.Fixture[pgx.Tx] {
	open := func(conns int32) func(testing.TB) *storetest.Instance[pgx.Tx] {
		return func(t testing.TB) *storetest.Instance[pgx.Tx] { return f.instance(t, conns) }
	}
	return storetest.Fixture[pgx.Tx]{New: open(8), NewSingle: open(1), Dialect: "postgresql"}
}

// pool opens a pool in the fixture's mode.
func (f pgxFixture) pool(t testing.TB, url string, conns int32) *pgxpool.Pool {
	t.Helper()
	c, err := pgxpool.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	c.MaxConns = conns
	c.ConnConfig.DefaultQueryExecMode = f.mode
	return openPool(t, c)
}

func openPool(t testing.TB, c *pgxpool.Config) *pgxpool.Pool {
	t.Helper()
	pgxstore.Guard(c)
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

func (f pgxFixture) instance(t testing.TB, conns int32) *storetest.Instance[pgx.Tx] {
	t.Helper()
	database := f.database
	if database == nil {
		database = servers.PostgreSQL
	}
	url := database(t)
	pool := f.pool(t, url, conns)
	store := pgxstore.New(pool, f.config)
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	observer := pgxFixture{mode: pgx.QueryExecModeExec}.pool(t, url, 3)
	names := schema.Names{Schema: f.config.Schema}
	db := stdlib.OpenDBFromPool(observer)
	t.Cleanup(func() { _ = db.Close() }) // the pool is closed on its own
	linked := f.config
	linked.Links = true
	i := &storetest.Instance[pgx.Tx]{
		Store:  store,
		Linked: pgxstore.New(pool, linked),
		Begin: func(ctx context.Context) (pgx.Tx, func(context.Context, bool) error, error) {
			tx, err := pool.Begin(ctx)
			return tx, func(ctx context.Context, commit bool) error {
				if commit {
					return tx.Commit(ctx)
				}
				return tx.Rollback(ctx)
			}, err
		},
		Savepoint: func(ctx context.Context, tx pgx.Tx, fn func(context.Context, pgx.Tx) error) error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return fn(ctx, tx) })
		},
		Ends: map[string]func(context.Context, pgx.Tx) error{
			"Commit":   func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) },
			"Rollback": func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) },
			"raw COMMIT through Conn": func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Conn().Exec(ctx, "COMMIT")
				return err
			},
			"ROLLBACK and BEGIN through Conn": func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Conn().Exec(ctx, "ROLLBACK; BEGIN")
				return err
			},
			"COMMIT AND CHAIN through Conn": func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Conn().Exec(ctx, "COMMIT AND CHAIN")
				return err
			},
			"COMMIT in a batch": func(ctx context.Context, tx pgx.Tx) error {
				b := &pgx.Batch{}
				b.Queue("SELECT 1")
				b.Queue("COMMIT")
				return tx.SendBatch(ctx, b).Close()
			},
			"COMMIT prepared": func(ctx context.Context, tx pgx.Tx) error {
				if _, err := tx.Prepare(ctx, "ends", "COMMIT"); err != nil {
					return err
				}
				_, err := tx.Exec(ctx, "ends")
				return err
			},
			"COMMIT made by a rewriter": func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "SELECT 1", rewriteTo("COMMIT"))
				return err
			},
		},
		Blocked: drivers.Blocked(sqlstore.PostgreSQL, db),
		OutboxSQL: func(ctx context.Context, tx pgx.Tx, topic, key, payload, options string) error {
			_, err := tx.Exec(ctx, drivers.OutboxAdd(sqlstore.PostgreSQL, names), topic, key, payload, options)
			return err
		},
	}
	storetest.SQL[pgx.Tx]{
		Dialect: "postgresql",
		Table:   func(table string) string { return names.Table(schema.PostgreSQL, table) },
		Exec: func(ctx context.Context, tx pgx.Tx, text string) error {
			_, err := tx.Exec(ctx, text)
			return err
		},
		Outside: func(ctx context.Context, text string) error {
			_, err := observer.Exec(ctx, text)
			return err
		},
		Number: func(ctx context.Context, text string) (n int, err error) {
			err = observer.QueryRow(ctx, text).Scan(&n)
			return n, err
		},
	}.Fill(t, i)
	return i
}

// rewriteTo is a query rewriter that returns another statement.
type rewriteTo string

func (r rewriteTo) RewriteQuery(context.Context, *pgx.Conn, string, []any) (string, []any, error) {
	return string(r), nil, nil
}

// TestPgxStoreSuite runs storetest in the query modes that need a connection of their own.
// TestPgxStoreSuitePgBouncer has the others.
func TestPgxStoreSuite(t *testing.T) {
	t.Parallel()
	for i, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec} {
		t.Run(mode.String(), func(t *testing.T) {
			if i > 0 {
				servers.Long(t)
			}
			t.Parallel()
			storetest.Run(t, pgxFixture{database: drivers.MigratedPostgreSQL, mode: mode}.suite())
		})
	}
}

// TestPgxStoreSuiteIsolation runs storetest at the isolation levels above the
// default.
func TestPgxStoreSuiteIsolation(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, level := range []pgx.TxIsoLevel{pgx.RepeatableRead, pgx.Serializable} {
		t.Run(string(level), func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, pgxFixture{database: drivers.MigratedPostgreSQL, mode: pgx.QueryExecModeCacheStatement, config: pgxstore.Config{Isolation: level}}.suite())
		})
	}
}

// TestPgxStoreSuiteNames runs storetest in a schema whose name needs quotes.
func TestPgxStoreSuiteNames(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	storetest.Run(t, pgxFixture{mode: pgx.QueryExecModeSimpleProtocol, config: pgxstore.Config{Schema: `Msg-1 "it's"?`}}.suite())
}

// TestPgxStoreSuitePgBouncer runs storetest through PgBouncer with transaction
// pooling, in the query modes without prepared statements.
func TestPgxStoreSuitePgBouncer(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, pgxFixture{database: migratedBehindPgBouncer, mode: mode}.suite())
		})
	}
}

func migratedBehindPgBouncer(t testing.TB) string {
	return servers.Migrated(t, servers.KindPgBouncer, func(ctx context.Context, url string) error {
		pool := pgxFixture{mode: pgx.QueryExecModeExec}.pool(t, url, 1)
		defer pool.Close()
		return pgxstore.New(pool, pgxstore.Config{}).Migrate(ctx)
	})
}
