package drivers

import (
	"database/sql"
	"os"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// Each step gets the database after the step before it, checks it, and then changes it.
func TestAMigratedDatabaseKeepsNothingOfTheLastTest(t *testing.T) {
	changes := []string{
		"UPDATE {outbox_lanes} SET token = 7",
		"DELETE FROM {audit_log}",
		"CREATE TABLE stock (sku INT PRIMARY KEY)",
		"CREATE VIEW stock AS SELECT lane FROM {outbox_lanes}",
		"ALTER TABLE {results} ADD COLUMN extra INT",
		"DROP TABLE {results}",
		"SELECT 1",
	}
	for _, name := range []string{"pgx", "mysql", "MySQL", "modernc"} {
		d := Named(t, name).Migrated()
		databases, installations := map[string]bool{}, map[string]bool{}
		for _, change := range changes {
			t.Run(name+", before "+change, func(t *testing.T) {
				dsn := d.DSN(t)
				databases[dsn] = true
				db := lentDatabase{t, d.Open(t, dsn, true), d.Dialect}
				db.wantUnused()

				id := db.value("SELECT id FROM {installation}")
				if installations[id] {
					t.Error("an earlier test had the same ID of the installation")
				}
				installations[id] = true

				must.Succeed(t, db.exec(change))
			})
		}

		// The exact number is open: PostgreSQL's automatic ANALYZE also costs a database.
		if d.Dialect != sqlstore.SQLite && len(databases) == len(changes) {
			t.Errorf("%s: each step got a new database, want them lent again", name)
		}
	}
}

type lentDatabase struct {
	*testing.T
	db      *sql.DB
	dialect sqlstore.Dialect
}

func (l lentDatabase) wantUnused() {
	store := sqlstore.New(l.db, l.dialect, sqlstore.Config{})
	must.Succeed(l, store.Check(l.Context()))

	for _, query := range []string{"SELECT * FROM stock", "SELECT extra FROM {results}"} {
		if l.exec(query) == nil {
			l.Errorf("%s succeeded, want an error", query)
		}
	}
	if got := l.value("SELECT COUNT(*) FROM {outbox_lanes} WHERE token = 0"); got != "64" {
		l.Errorf("%s lanes are unused, want 64", got)
	}

	entry := yekbar.AuditEntry{By: yekbar.Actor{Name: "test", Reason: "test"}, Action: "rewind", Consumer: "stock"}
	must.Succeed(l, whole.Backend(store).Record(l.Context(), entry))
	if got := l.value("SELECT SUM(id) FROM {audit_log}"); got != "1" {
		l.Errorf("the IDs in the audit log add up to %s, want one entry with the ID 1", got)
	}
}

func (l lentDatabase) exec(text string) error {
	_, err := l.db.ExecContext(l.Context(), l.withTableNames(text))
	return err
}

func (l lentDatabase) value(query string) (value string) {
	l.Helper()
	must.Succeed(l, l.db.QueryRowContext(l.Context(), l.withTableNames(query)).Scan(&value))
	return value
}

func (l lentDatabase) withTableNames(text string) string {
	return sqltext.Statement(l.dialect, schema.Names{}, text)
}
