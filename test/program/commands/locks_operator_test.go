package commands

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// A command that waits for a lock says who holds it, and gives up after
// --lock-wait. It doesn't name a session that blocks somebody else.
func TestOperatorsAreToldWhoBlocksThem(t *testing.T) {
	t.Parallel()
	for _, d := range []struct {
		databaseServer
		end, held string // end is SQL for the advice that ends its own session
	}{
		{onPostgreSQL, "'pg_terminate_backend(' || pg_backend_pid() || ')'", "yekbar.held_messages"},
		{onPgBouncer, "'pg_terminate_backend(' || pg_backend_pid() || ')'", "yekbar.held_messages"},
		{onMariaDB, "CONCAT('KILL ', CONNECTION_ID(), ':')", "yekbar_held_messages"},
		{onMySQL, "CONCAT('KILL ', CONNECTION_ID(), ':')", "yekbar_held_messages"},
	} {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			o := d.install(t)
			if err := o.store.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := whole.Backend(o.store).Register(t.Context(), storage.Registration{Consumer: "inventory"}); err != nil {
				t.Fatal(err)
			}
			o.hold("m-1", yekbar.StateDead, yekbar.ReasonAttempts)
			o.hold("m-2", yekbar.StateDead, yekbar.ReasonAttempts)
			locking := func(id string) string {
				return "SELECT " + d.end + " FROM " + d.held + " WHERE consumer_name = 'inventory' AND message_id = '" + id + "' FOR UPDATE"
			}
			lock := func(id string) (tx *sql.Tx, end string) {
				tx, err := o.db.BeginTx(t.Context(), nil)
				if err == nil {
					err = tx.QueryRowContext(t.Context(), locking(id)).Scan(&end)
				}
				if err != nil {
					t.Fatal(err)
				}
				return tx, end
			}
			stranger, _ := lock("m-2")
			var waiter sync.WaitGroup
			defer waiter.Wait()
			defer func() { _ = stranger.Rollback() }()                                                        // lets the waiter end
			waiter.Go(func() { _, _ = o.db.ExecContext(context.WithoutCancel(t.Context()), locking("m-2")) }) // only its wait matters
			if d.dialect == sqlstore.MariaDB {
				o.exec("DO SLEEP(1)") // makes the stranger the oldest holder: these servers count in seconds
			}
			tx, end := lock("m-1")
			if d.dialect == sqlstore.MariaDB {
				drivers.RunUnreadable(t, d.dsn(t, o.url))
			}
			discard := []string{"dead", "discard", "inventory", "m-1", "--reason", "x"}
			stdout, stderr := o.outputs(4, o.program, append(discard, "--lock-wait", "3s")...)
			_, holder, _ := strings.Cut(stderr, "gave up after waiting for a lock that")
			if stdout != "" || !strings.Contains(holder, end) {
				t.Errorf("want no result, and an error that says how to end the holder with %s", end)
			}
			if err := tx.Rollback(); err != nil {
				t.Fatal(err)
			}
			o.call(0, "discarded", discard...)
		})
	}
}
