package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// names are the schema and the prefix of the bench's tables. fullNames are
// those of the tables with many claims (Config.Claims).
var (
	names     = schema.Names{Schema: "yekbar_bench", Prefix: "yekbar_bench_"}
	fullNames = schema.Names{Schema: "yekbar_bench_full"}
)

// rows is the number of rows in the table that messages change.
const rows = 10_000

// A workload has the tables that all styles use.
type workload struct {
	at      *database.Database
	names   schema.Names
	dialect schema.Dialect
	pool    *pgxpool.Pool // nil on other databases than PostgreSQL
	db      *sql.DB
	store   *sqlstore.Store
	load    Load
	full    bool // reset keeps the claims
}

// open connects and creates the tables. It first drops those of an earlier run.
func open(ctx context.Context, at *database.Database, names schema.Names, load Load) (w *workload, err error) {
	w = &workload{at: at, names: names, dialect: at.Dialect, load: load, db: at.Open(nil)}
	if err := dbadmin.Reach(ctx, w.db); err != nil {
		return nil, errors.Join(err, w.db.Close())
	}
	if at.Dialect == sqlstore.PostgreSQL {
		if w.pool, err = at.Pool(ctx, pgx.QueryExecModeCacheStatement); err != nil {
			return nil, err
		}
	}
	w.store = sqlstore.New(w.db, at.Dialect, w.config())
	if err := w.create(ctx); err != nil {
		return nil, errors.Join(err, w.close(ctx))
	}
	return w, nil
}

func (w *workload) config() sqlstore.Config {
	return sqlstore.Config{Schema: w.names.Schema, Prefix: w.names.Prefix}
}

func (w *workload) stock() string  { return w.names.Table(w.dialect, "stock") }
func (w *workload) claims() string { return w.names.Table(w.dialect, schema.ProcessedMessages) }

func (w *workload) create(ctx context.Context) error {
	if err := w.drop(ctx); err != nil {
		return err
	}
	if err := w.store.Migrate(ctx); err != nil {
		return err
	}
	options := map[schema.Dialect]string{schema.PostgreSQL: " WITH (fillfactor = 50)", schema.MariaDB: " ENGINE=InnoDB"}[w.dialect]
	numbers := make([]string, rows)
	for i := range numbers {
		numbers[i] = fmt.Sprintf("(%d, 0)", i+1)
	}
	return w.exec(ctx, "create the bench's tables",
		"CREATE TABLE "+w.stock()+" (id int PRIMARY KEY, units bigint NOT NULL)"+options,
		"INSERT INTO "+w.stock()+" (id, units) VALUES "+strings.Join(numbers, ", "))
}

func (w *workload) exec(ctx context.Context, what string, texts ...string) error {
	for _, text := range texts {
		if _, err := w.db.ExecContext(ctx, text); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}

func (w *workload) drop(ctx context.Context) error {
	const what = "drop the bench's tables"
	if w.dialect == schema.PostgreSQL {
		return w.exec(ctx, what, "DROP SCHEMA IF EXISTS "+w.names.Schema+" CASCADE")
	}
	if err := w.exec(ctx, what, "DROP TABLE IF EXISTS "+w.stock()); err != nil {
		return err
	}
	if err := database.BackendOf(w.store).MigrateTo(ctx, 0); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// close drops the tables and closes the connections.
func (w *workload) close(ctx context.Context) error {
	err := w.drop(context.WithoutCancel(ctx))
	w.db.Close()
	if w.pool != nil {
		w.pool.Close()
	}
	return err
}

// reset empties the tables, so that all styles begin with the same ones.
func (w *workload) reset(ctx context.Context) error {
	switch {
	case w.full:
		return w.exec(ctx, "vacuum the rows", "VACUUM "+w.stock())
	case w.dialect == schema.PostgreSQL:
		return w.exec(ctx, "empty the claims", "TRUNCATE "+w.claims(), "VACUUM "+w.stock())
	case w.dialect == schema.MariaDB:
		return w.exec(ctx, "empty the claims", "TRUNCATE TABLE "+w.claims())
	}
	return w.exec(ctx, "empty the claims", "DELETE FROM "+w.claims(), "PRAGMA wal_checkpoint(TRUNCATE)")
}

// taken returns how many units all messages have taken.
func (w *workload) taken(ctx context.Context) (n int64, err error) {
	err = w.db.QueryRowContext(ctx, "SELECT CAST(-SUM(units) AS "+map[schema.Dialect]string{schema.PostgreSQL: "bigint", schema.MariaDB: "signed", schema.SQLite: "integer"}[w.dialect]+") FROM "+w.stock()).Scan(&n)
	return n, err
}

// server returns the server's version, and whether its commits are durable.
func (w *workload) server(ctx context.Context) (version string, durable bool, err error) {
	var text string
	switch w.dialect {
	case schema.PostgreSQL:
		text = `SELECT version(), current_setting('fsync') = 'on' AND current_setting('synchronous_commit') <> 'off'`
	case schema.MariaDB:
		text = `SELECT CONCAT('MariaDB or MySQL ', VERSION()), @@innodb_flush_log_at_trx_commit = 1`
	default:
		text = `SELECT 'SQLite ' || sqlite_version(), (SELECT synchronous >= 2 FROM pragma_synchronous)`
	}
	err = w.db.QueryRowContext(ctx, text).Scan(&version, &durable)
	return version, durable, err
}
