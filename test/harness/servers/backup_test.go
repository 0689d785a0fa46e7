package servers

import (
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestRestoreUndoesLaterChanges(t *testing.T) {
	Long(t)
	t.Parallel()
	for database, run := range map[string]func(database, statement string) error{
		PostgreSQL(t): func(database, statement string) error {
			conn, err := pgx.Connect(t.Context(), database)
			need(t, err)
			defer conn.Close(t.Context())
			_, err = conn.Exec(t.Context(), statement)
			return err
		},
		MariaDB(t): func(database, statement string) error {
			return withMariaDB(t.Context(), database, func(db *sql.Conn) error {
				_, err := db.ExecContext(t.Context(), statement)
				return err
			})
		},
	} {
		need(t, run(database, "CREATE TABLE early (n int)"))
		backup := Dump(t, database)
		need(t, run(database, "ALTER TABLE early RENAME TO late"))
		backup.Restore(t, database)
		need(t, run(database, "ALTER TABLE early RENAME TO late"))
	}
}
