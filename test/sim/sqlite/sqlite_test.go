// Package sqlite runs the simulation of test/sim over the real SQL of sqlstore, on SQLite.
package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/sim"
)

// TestSQLiteSimulation shares one store among all processes of a run, so that they wait for
// its single writer in virtual time.
func TestSQLiteSimulation(t *testing.T) {
	sqlite.MustRegisterScalarFunction("strftime", -1, virtualNow)
	f := &files{dir: t.TempDir()}
	sim.Run(t, 5, func(links bool) *sim.Database { return f.open(f.next(), links) })
}

// virtualNow replaces SQLite's strftime, which reads the machine's clock. It knows the calls
// that sqlstore makes: a format, "now", and perhaps a number of seconds to add.
func virtualNow(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
	if len(args) < 2 || len(args) > 3 || args[0] != "%Y-%m-%dT%H:%M:%fZ" || args[1] != "now" {
		return nil, fmt.Errorf("the simulation doesn't know strftime%q", args)
	}
	if len(args) == 3 && args[2] == nil {
		return args[2], nil // NULL, as in SQLite
	}
	var later time.Duration
	var err error
	if len(args) == 3 {
		later, err = time.ParseDuration(strings.Replace(fmt.Sprint(args[2]), " seconds", "s", 1))
	}
	return time.Now().Add(later).UTC().Format("2006-01-02T15:04:05.000Z"), err
}

// files names the databases of a test.
type files struct {
	dir string
	n   int
}

func (f *files) next() string {
	f.n++
	return filepath.Join(f.dir, fmt.Sprint(f.n, ".db"))
}

func (f *files) open(path string, links bool) *sim.Database {
	ctx := context.Background()
	db := must.Get(sqlstore.Open("sqlite", path))
	db.SetMaxIdleConns(8)
	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{Links: links})
	must.Get(0, store.Migrate(ctx))
	must.Get(0, store.InstallOutboxSQL(ctx))
	must.Get(db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS changes (name TEXT NOT NULL)"))
	return sim.Tables[*sql.Tx]{
		Store:  store,
		Insert: (&repository{db: db}).insert,
		OutboxSQL: func(ctx context.Context, tx any, topic, key, payload, options string) error {
			_, err := tx.(*sql.Tx).ExecContext(ctx, "INSERT INTO yekbar_outbox_add VALUES (?, ?, ?, ?)", topic, key, payload, options)
			return err
		},
		Count: func(name string) (n int) {
			must.Get(0, db.QueryRowContext(ctx, "SELECT count(*) FROM changes WHERE name = ?", name).Scan(&n))
			return n
		},
		Backup: func() *sim.Database {
			backup := f.next()
			must.Get(db.ExecContext(ctx, "VACUUM INTO ?", backup))
			return f.open(backup, links)
		},
		Close: func() {
			must.Get(0, db.Close())
			must.Get(0, os.Remove(path))
		},
	}.Database()
}
