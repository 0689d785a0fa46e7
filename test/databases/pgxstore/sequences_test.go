package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// anyRow inserts a row into the table %s, with a value for each column that needs one. %s is the
// table's identity column, and %d its number.
const anyRow = `DO $$ BEGIN EXECUTE (
  SELECT format('INSERT INTO %%s (%[2]s, %%s) VALUES (%[3]d, %%s)', min(attrelid::regclass::text),
    string_agg(attname, ', '), string_agg(CASE attname WHEN 'state' THEN '''dead''' ELSE '''1''' END, ', '))
  FROM pg_attribute
  WHERE attrelid = '%[1]s'::regclass AND attnum > 0 AND attnotnull AND NOT atthasdef AND attidentity = ''
); END $$`

// Logical replication copies rows, but not sequences. A new message would then overtake older ones.
// Check notices that for every table, also if its role has no right to the sequences.
func TestSequenceBehindIsFoundWithRightsToTablesOnly(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	s := openShop(t, server.NewDatabase(t), "", nil)
	s.exec(`CREATE ROLE clerk LOGIN PASSWORD 'clerk';
GRANT USAGE ON SCHEMA yekbar TO clerk;
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA yekbar TO clerk`)

	db := drivers.Named(t, "pq").Open(t, s.url+"&options=-c%20role%3Dclerk", true)
	checkers := map[string]interface{ Check(context.Context) error }{
		"pgxstore":             pgxstore.New(s.as("clerk"), pgxstore.Config{}),
		"sqlstore with lib/pq": sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{}),
	}
	wantNoProblem := func(when string) {
		t.Helper()
		for name, c := range checkers {
			if err := c.Check(t.Context()); err != nil {
				t.Errorf("%s, %s: %v", name, when, err)
			}
		}
	}
	wantNoProblem("with empty tables")

	for _, bare := range tables.Where(func(t tables.Table) bool { return t.Sequence != "" }) {
		table, column := "yekbar."+bare, tables.Of(bare).Sequence
		s.exec(fmt.Sprintf(anyRow, table, column, 5000))

		var repair string
		for name, c := range checkers {
			for _, next := range []int{1, 5000} { // a free number before the row, and the row's own
				s.exec(fmt.Sprintf("SELECT setval(pg_get_serial_sequence('%s', '%s'), %d, false)", table, column, next))
				err := c.Check(t.Context())
				if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), bare+`" is not as Yekbar made it: its sequence is behind`) {
					t.Fatalf("%s: the next number of %s is %d, and the error is %v", name, table, next, err)
				}
				repair = err.Error()[strings.Index(err.Error(), "SELECT setval"):]
			}
		}

		s.exec(fmt.Sprintf("SELECT setval(pg_get_serial_sequence('%s', '%s'), 1, false)", table, column))
		s.exec(repair)
		wantNoProblem("after the repair of " + table)
		if n := s.number("SELECT count(*) FROM " + table); n != 1 {
			t.Errorf("the checks have left %d rows in %s", n-1, table)
		}
	}

	// A check that can't be made raises no alarm.
	s.exec("REVOKE INSERT ON yekbar.queue_messages FROM clerk")
	s.exec("ALTER TABLE yekbar.audit_log ADD CHECK (actor <> '')")
	wantNoProblem("with tables that refuse the trial row")
}
