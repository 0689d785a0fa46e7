package released

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// One process calls Migrate while it holds the service's own lock. Another waits for that lock.
func TestMigrateBehindAWaiterForAnAdvisoryLock(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ large, late bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("large %v, late %v", c.large, c.late), func(t *testing.T) {
			if c.large {
				servers.Long(t)
			}
			t.Parallel()
			s := newSite(t, drivers.Named(t, "pgx"), 4)
			if c.large {
				s.exec("ALTER TABLE {held_messages} SET (fillfactor = 10)")
				s.fill(70_000)
			}
			const lock = "SELECT pg_advisory_xact_lock(7)"
			unlock := s.holdOpen(lock)
			addWaiter := func() {
				s.start(func(ctx context.Context) error { _, err := s.db.ExecContext(ctx, lock); return err })
				s.untilWaiting(lock)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			store := s.store
			if c.large || c.late { // a second connection watches the build
				store = sqlstore.New(s.db, sqlstore.PostgreSQL, sqlstore.Config{})
			}
			var err error
			if c.late {
				end := s.holdOpen(writeHeld)
				migration := s.start(func(context.Context) error { return store.Migrate(ctx) })
				s.untilWaiting("CREATE INDEX")
				addWaiter()
				end()
				err = migration.wait()
			} else {
				addWaiter()
				err = store.Migrate(ctx)
			}
			pid := s.number("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'")
			unlock()
			if c.large {
				if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), fmt.Sprintf("pg_cancel_backend(%d)", pid)) {
					t.Errorf("error %v, want one that names session %d", err, pid)
				}
				err = store.Migrate(ctx)
			}
			must.Succeed(s, err)
			s.wantMigrated()
		})
	}
}
