package nats

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"path/filepath"
	"testing"

	"github.com/go-sql-driver/mysql"
	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	_ "github.com/yekbar-go/yekbar/test/harness/drivers" // registers the drivers
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// stores are the stores that brokersuite uses in addition to pgxstore.
var stores = []brokersuite.Store{
	secondary(brokersuite.SQL("sqlstore pgx", sqlstore.PostgreSQL, servers.PostgreSQL, named("pgx"))),
	secondary(brokersuite.SQL("sqlstore pq", sqlstore.PostgreSQL, servers.PostgreSQL, named("postgres"))),
	brokersuite.SQL("sqlstore MariaDB", sqlstore.MariaDB, servers.MariaDB, openMariaDB),
	brokersuite.SQL("sqlstore modernc", sqlstore.SQLite, sqliteFile, openModernc),
	secondary(brokersuite.SQL("sqlstore mattn", sqlstore.SQLite, sqliteFile, openMattn)),
}

func secondary(s brokersuite.Store) brokersuite.Store {
	s.Second = true
	return s
}

// storeNamed returns pgxstore, or one of stores.
func storeNamed(name string) brokersuite.Store {
	for _, s := range append([]brokersuite.Store{brokersuite.PostgreSQL()}, stores...) {
		if s.Name == name {
			return s
		}
	}
	panic("no store " + name)
}

func named(driver string) func(string, func()) (*sql.DB, error) {
	return func(url string, _ func()) (*sql.DB, error) { return sqlstore.Open(driver, url) }
}

func sqliteFile(t testing.TB) string { return filepath.Join(t.TempDir(), "stock.db") }

func openMariaDB(url string, _ func()) (*sql.DB, error) {
	c, err := servers.MariaDBConfig(url)
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(sqlstore.Guard(connector)), nil
}

func openModernc(path string, committing func()) (*sql.DB, error) {
	if committing != nil {
		sqlite.RegisterConnectionHook(func(c sqlite.ExecQuerierContext, _ string) error {
			c.(sqlite.HookRegisterer).RegisterCommitHook(func() int32 { committing(); return 0 })
			return nil
		})
	}
	return sqlstore.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(5000)")
}

func openMattn(path string, committing func()) (*sql.DB, error) {
	if committing == nil {
		return sqlstore.Open("sqlite3", path)
	}
	db, err := sql.Open("sqlite3", path)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(sqlstore.Guard(hookedMattn{db.Driver(), path, committing})), db.Close()
}

// A hookedMattn makes connections that call committing before each COMMIT. It uses no type
// of the driver, so that this package compiles with the tag nomattn.
type hookedMattn struct {
	mattn      driver.Driver
	path       string
	committing func()
}

func (h hookedMattn) Driver() driver.Driver { return h.mattn }

func (h hookedMattn) Connect(context.Context) (driver.Conn, error) {
	c, err := h.mattn.Open(h.path)
	if err == nil {
		c.(interface{ RegisterCommitHook(func() int) }).RegisterCommitHook(func() int { h.committing(); return 0 })
	}
	return c, err
}
