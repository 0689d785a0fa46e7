package outbox

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A database has an outbox in it.
type database struct {
	backend interface {
		outbox.Backend
		Migrate(ctx context.Context) error
	}
	// add adds messages in a transaction that the store did not begin, and commits
	// it or rolls it back.
	add   func(ctx context.Context, commit bool, ms ...*yekbar.Message) error
	exec  func(ctx context.Context, text string) error
	close func()
}

func (db database) queue() outboxtable.Queue { return whole.Backend(db.backend).OutboxQueue() }

var errNever = errors.New("rolled back")

// databases are those on which the outbox is tested.
var databases = []struct {
	name string
	url  func(testing.TB) string
	open func(url string) (*database, error)
}{
	{"PostgreSQL", servers.PostgreSQL, openPGX},
	{"MariaDB", servers.MariaDB, openMariaDB},
	{"MySQL", servers.MySQL, openMariaDB},
	{"SQLite", func(t testing.TB) string { return filepath.Join(t.TempDir(), "shop.db") }, openSQLite},
}

// longOnMySQL makes a test on MySQL a long one.
func longOnMySQL(t testing.TB, database string) {
	if database == "MySQL" {
		servers.Long(t)
	}
}

func openNamed(name, url string) (*database, error) {
	for _, d := range databases {
		if d.name == name {
			return d.open(url)
		}
	}
	return nil, errors.New("no database " + name)
}

func openPGX(url string) (*database, error) {
	pool, err := pgxstore.Open(context.Background(), url)
	if err != nil {
		return nil, err
	}
	return overPool(pool)
}

func overPool(pool *pgxpool.Pool) (*database, error) {
	store := pgxstore.New(pool, pgxstore.Config{})
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		return nil, err
	}
	return &database{
		backend: store,
		add: func(ctx context.Context, commit bool, ms ...*yekbar.Message) error {
			err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				err := box.Add(ctx, tx, ms...)
				if err == nil && !commit {
					err = errNever
				}
				return err
			})
			return never(commit, err)
		},
		exec: func(ctx context.Context, text string) error {
			_, err := pool.Exec(ctx, text)
			return err
		},
		close: pool.Close,
	}, nil
}

func never(commit bool, err error) error {
	if !commit && errors.Is(err, errNever) {
		return nil
	}
	return err
}

func openMariaDB(url string) (*database, error) {
	c, err := servers.MariaDBConfig(url)
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return openSQL(sql.OpenDB(sqlstore.Guard(connector)), sqlstore.MariaDB)
}

func openSQLite(path string) (*database, error) {
	db, err := sqlstore.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(5000)")
	if err != nil {
		return nil, err
	}
	return openSQL(db, sqlstore.SQLite)
}

func openSQL(db *sql.DB, d sqlstore.Dialect) (*database, error) {
	store := sqlstore.New(db, d, sqlstore.Config{})
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		return nil, err
	}
	return &database{
		backend: store,
		add: func(ctx context.Context, commit bool, ms ...*yekbar.Message) error {
			err := store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
				err := box.Add(ctx, tx, ms...)
				if err == nil && !commit {
					err = errNever
				}
				return err
			})
			return never(commit, err)
		},
		exec: func(ctx context.Context, text string) error {
			_, err := db.ExecContext(ctx, text)
			return err
		},
		close: func() { _ = db.Close() },
	}, nil
}
