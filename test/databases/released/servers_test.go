package released

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// A place is an empty database on a real server.
type place struct {
	dialect schema.Dialect
	store   sqlstore.Dialect
	// db has no guard and records nothing. It accepts several statements in one text.
	db *sql.DB
	// connector is for a *sql.DB with the guard. It records statements.
	connector driver.Connector
	// config is for a pgxpool.Pool that records statements. Only PostgreSQL has it.
	config *pgxpool.Config
	recorder
}

// kinds has a function for each kind of database that was recorded.
var kinds = map[schema.Dialect]func(t testing.TB) *place{
	schema.PostgreSQL: newPostgreSQL,
	schema.MariaDB:    func(t testing.TB) *place { return newMariaDB(t, servers.MariaDB(t)) },
	schema.SQLite:     newSQLite,
}

// A server is a place to try what was recorded for its dialect.
type server struct {
	name    string
	dialect schema.Dialect
	open    func(t testing.TB) *place
}

func allServers() []server {
	all := []server{{"MySQL", schema.MariaDB, func(t testing.TB) *place { return newMariaDB(t, servers.MySQL(t)) }}}
	for d, open := range kinds {
		all = append(all, server{string(d), d, open})
	}
	return all
}

func newPostgreSQL(t testing.TB) *place {
	t.Helper()
	url := servers.PostgreSQL(t)
	p := &place{dialect: schema.PostgreSQL, store: sqlstore.PostgreSQL}
	plain, err := pgx.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	plain.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol // accepts several statements
	p.open(t, stdlib.GetConnector(*plain))
	traced, err := pgx.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	traced.Tracer = &p.recorder
	p.connector = stdlib.GetConnector(*traced)
	if p.config, err = pgxpool.ParseConfig(url); err != nil {
		t.Fatal(err)
	}
	p.config.ConnConfig.Tracer = &p.recorder
	return p
}

func newMariaDB(t testing.TB, url string) *place {
	t.Helper()
	p := &place{dialect: schema.MariaDB, store: sqlstore.MariaDB}
	c, err := servers.MariaDBConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	recorded, err := mysql.NewConnector(c.Clone())
	if err != nil {
		t.Fatal(err)
	}
	c.MultiStatements = true
	plain, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	p.open(t, plain)
	p.connector = &recordingConnector{recorded, &p.recorder}
	return p
}

func newSQLite(t testing.TB) *place {
	t.Helper()
	p := &place{dialect: schema.SQLite, store: sqlstore.SQLite}
	c := fileConnector("file:" + filepath.Join(t.TempDir(), "shop.db") + "?_pragma=busy_timeout(5000)")
	p.open(t, c)
	p.connector = &recordingConnector{c, &p.recorder}
	return p
}

// A fileConnector opens an SQLite file.
type fileConnector string

func (c fileConnector) Connect(context.Context) (driver.Conn, error) {
	return (&sqlite.Driver{}).Open(string(c))
}
func (c fileConnector) Driver() driver.Driver { return &sqlite.Driver{} }

func (p *place) open(t testing.TB, c driver.Connector) {
	p.db = sql.OpenDB(c)
	closeWith(t, p.db)
}

func closeWith(t testing.TB, db *sql.DB) {
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Errorf("close the database: %v", err)
		}
	})
}

// guarded returns a pool for sqlstore.
func (p *place) guarded(t testing.TB) *sql.DB {
	db := sql.OpenDB(sqlstore.Guard(p.connector))
	closeWith(t, db)
	return db
}

// pool returns a pool for pgxstore.
func (p *place) pool(t testing.TB) *pgxpool.Pool {
	t.Helper()
	pgxstore.Guard(p.config)
	pool, err := pgxpool.NewWithConfig(t.Context(), p.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

func (p *place) exec(t testing.TB, text string) {
	t.Helper()
	if _, err := p.db.ExecContext(t.Context(), text); err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
}
