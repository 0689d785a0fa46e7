package program

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/integration/drivers"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A command that waits for a lock says who holds it, and gives up after
// --lock-wait.
func TestOperatorsAreToldWhoBlocksThem(t *testing.T) {
	t.Parallel()
	for _, d := range []struct {
		databaseServer
		end, held string
	}{
		{onPostgreSQL, "pg_terminate_backend(", "yekbar.held_messages"},
		{onPgBouncer, "pg_terminate_backend(", "yekbar.held_messages"},
		{onMariaDB, "KILL ", "yekbar_held_messages"},
		{onMySQL, "KILL ", "yekbar_held_messages"},
	} {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			o := d.install(t)
			if err := o.store.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := o.store.Register(t.Context(), yekbar.Registration{Consumer: "inventory"}); err != nil {
				t.Fatal(err)
			}
			o.hold("m-1", yekbar.StateDead, yekbar.ReasonAttempts)
			tx, err := o.db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			var locked int
			err = tx.QueryRowContext(t.Context(), "SELECT 1 FROM "+d.held+" WHERE message_id = 'm-1' FOR UPDATE").Scan(&locked)
			if err != nil {
				t.Fatal(err)
			}
			if d.dialect == sqlstore.MariaDB {
				drivers.RunUnreadable(t, d.dsn(t, o.url))
			}
			discard := []string{"dead", "discard", "inventory", "m-1", "--reason", "x"}
			stdout, stderr := o.outputs(4, o.program, append(discard, "--lock-wait", "3s")...)
			_, holder, _ := strings.Cut(stderr, "gave up after waiting for a lock that")
			if stdout != "" || !strings.Contains(holder, d.end) {
				t.Errorf("want no result, and an error that says how to end the holder with %s", d.end)
			}
			if err := tx.Rollback(); err != nil {
				t.Fatal(err)
			}
			o.call(0, "discarded", discard...)
		})
	}
}
