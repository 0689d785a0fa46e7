package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/initialrows"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If the connection is lost at the end of a migration, Migrate goes on by
// itself: the version of the tables says whether the migration was done.
func TestSQLStoreMigrateGoesOn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   proxy.Action
		long bool // the test waits for COMMIT's timeout
	}{
		{"cut before it is done", proxy.CutBefore, false},
		{"cut after it was done", proxy.CutAfterReply, false},
		{"silent before it is done", proxy.SilentBefore, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long {
				servers.Long(t)
			}
			t.Parallel()
			onServers(t, func(t *testing.T, d drivers.Driver) {
				last := proxy.Match(proxy.Commit)
				if d.Dialect == sqlstore.MariaDB {
					if c.long {
						t.Skip("the server waits a minute for the lost connection's lock")
					}
					last = proxy.Contains("SET `version` = 3") // each statement commits
				}
				p := proxy.Start(t, d.URL(t))
				d = d.On(func(testing.TB) string { return p.URL() })
				s := sqlstore.New(d.Open(t, d.DSN(t), true), d.Dialect, sqlstore.Config{})
				fault := p.Arm(proxy.Fault{On: last, Do: c.do})
				if err := s.Migrate(t.Context()); err != nil {
					t.Errorf("Migrate: %v", err)
				}
				if err := fault.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				if have, want, err := whole.SQLOf(s).SchemaVersion(t.Context()); have != want || err != nil {
					t.Errorf("version %d, want %d: %v", have, want, err)
				}
				if err := s.Check(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Migrate doesn't change the tables of a newer release. It returns an error if
// this release can't use them.
func TestSQLStoreMigrateNeverGoesBack(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s, db := d.Store(t, sqlstore.Config{})
		table := schema.Names{}.Table(d.Dialect, schema.SchemaVersion)
		exec := func(text string) {
			t.Helper()
			if _, err := db.ExecContext(t.Context(), text); err != nil {
				t.Fatal(err)
			}
		}
		exec("UPDATE " + table + " SET version = 99")
		if err := s.Migrate(t.Context()); err != nil {
			t.Errorf("newer and compatible: %v", err)
		}
		exec("UPDATE " + table + " SET min_compatible = 99")
		for name, err := range map[string]error{"Migrate": s.Migrate(t.Context()), "MigrateTo": whole.SQLOf(s).MigrateTo(t.Context(), 1)} {
			if !errors.Is(err, yekbar.ErrSchema) {
				t.Errorf("%s: error %v, want ErrSchema", name, err)
			}
		}
		if have, _, err := whole.SQLOf(s).SchemaVersion(t.Context()); have != 99 || err != nil {
			t.Errorf("version %d, %v; want 99", have, err)
		}
	})
}

// An interruptedReader calls interrupt before each query that contains the text before.
type interruptedReader struct {
	*sql.DB
	before    string
	interrupt func()
}

func (r interruptedReader) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	if strings.Contains(query, r.before) {
		r.interrupt()
	}
	return r.DB.QueryRowContext(ctx, query, args...)
}

// A migration looks at the tables before it has the lock, so another one may drop some meanwhile.
func TestTablesAreDroppedDuringAnInspection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		downTo int
		before string
	}{
		{0, schema.SchemaVersion},
		{0, schema.Installation},
		{1, schema.OutboxLanes},
	} {
		t.Run(fmt.Sprintf("down to version %d before %s is read", c.downTo, c.before), func(t *testing.T) {
			t.Parallel()
			drivers.Each(t, func(t *testing.T, d drivers.Driver) {
				s, db := d.Store(t, sqlstore.Config{})
				migrated := errors.New("the other migration has not run")
				reader := interruptedReader{db, c.before, sync.OnceFunc(func() {
					migrated = whole.SQLOf(s).MigrateTo(t.Context(), c.downTo)
				})}

				state, err := initialrows.Inspect(t.Context(), reader, d.Dialect, schema.Names{})
				if err := errors.Join(migrated, err, state.Err()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
