// Package upkeep_test damages and empties databases, and follows Yekbar's advice to repair them.
package upkeep_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// A site is a database with a small shop. Its table sales has a row for each applied order,
// and one for each charge.
type site struct {
	*testing.T
	kind    string // "pgxstore", or the name of a driver
	driver  drivers.Driver
	dialect schema.Dialect
	names   schema.Names
	links   bool    // Config.Links of the store
	dsn     string  // of the shop
	admin   *sql.DB // a person's connection
	broker  *membroker.Broker
}

// A store has what the tests need of both SQL stores.
type store interface {
	yekbar.OperatorStore
	Migrate(ctx context.Context) error
	Check(ctx context.Context) error
}

// The kinds of sites. The driver mysql connects to MariaDB.
var (
	onSQLite     = []string{"modernc"}
	onPostgreSQL = []string{"pgxstore", "pq"}
	onMariaDB    = []string{"mysql", "MySQL"}
	onServers    = slices.Concat(onPostgreSQL, onMariaDB)
	everywhere   = slices.Concat(onSQLite, onServers)
)

// each runs a test on an empty database of each kind. Only SQLite is among the short tests.
func each(t *testing.T, kinds []string, test func(*site)) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			if !slices.Contains(onSQLite, kind) {
				servers.Long(t)
			}
			t.Parallel()
			test(newSite(t, kind, driverOf(t, kind)))
		})
	}
}

func driverOf(t *testing.T, kind string) drivers.Driver {
	return drivers.Named(t, strings.TrimSuffix(kind, "store"))
}

func newSite(t *testing.T, kind string, d drivers.Driver) *site {
	s := &site{T: t, kind: kind, driver: d, dialect: d.Dialect, dsn: d.DSN(t)}
	s.admin = d.Open(t, s.dsn, false)
	s.admin.SetMaxOpenConns(1)
	s.broker = membroker.New(membroker.Config{})
	s.exec("CREATE TABLE sales (what VARCHAR(100))")
	return s
}

// open returns a store with a new pool, as a new process has it.
func (s *site) open() store {
	if s.kind != "pgxstore" {
		return sqlstore.New(s.driver.Open(s, s.dsn, true), s.driver.Dialect, sqlstore.Config{Schema: s.names.Schema, Prefix: s.names.Prefix, Links: s.links})
	}

	pool, err := pgxstore.Open(s.Context(), s.dsn)
	must.Succeed(s, err)
	s.Cleanup(pool.Close)
	return pgxstore.New(pool, pgxstore.Config{Schema: s.names.Schema, Links: s.links})
}

func (s *site) migrate() store {
	s.Helper()
	st := s.open()
	must.Succeed(s, st.Migrate(s.Context()))
	return st
}

var tableName = regexp.MustCompile(`\{\w+\}`)

// expand replaces each name in braces by the full name of Yekbar's table.
func (s *site) expand(text string) string {
	return tableName.ReplaceAllStringFunc(text, func(name string) string { return s.names.Table(s.dialect, strings.Trim(name, "{}")) })
}

// exec executes statements that are separated by "; ".
func (s *site) exec(statements string) {
	s.Helper()
	for statement := range strings.SplitSeq(s.expand(statements), "; ") {
		if _, err := s.admin.ExecContext(context.WithoutCancel(s.Context()), statement); err != nil {
			s.Fatalf("%s: %v", statement, err)
		}
	}
}

func (s *site) value(query string) (value string) {
	s.Helper()
	must.Succeed(s, s.admin.QueryRowContext(s.Context(), s.expand(query)).Scan(&value))
	return value
}

// truncate empties all of Yekbar's tables of a version, as a test helper does.
func (s *site) truncate(version int) {
	s.Helper()
	statement := map[schema.Dialect]string{
		schema.PostgreSQL: "TRUNCATE {%s} RESTART IDENTITY",
		schema.MariaDB:    "TRUNCATE {%s}",
		schema.SQLite:     "DELETE FROM {%s}",
	}[s.dialect]
	for table := range must.Get(tablerepair.ColumnsAt(s.dialect, version)) {
		s.exec(fmt.Sprintf(statement, table))
	}
}

// complaints returns a line for each of doctor's warnings and problems that contains a text.
func (s *site) complaints(st any, text string) (lines []string) {
	for _, f := range doctor.Examine(s.Context(), doctor.Patient{Store: st}) {
		line := f.Check + ": " + f.Text + "\n" + f.Mend
		if (f.Level == doctor.Warning || f.Level == doctor.Problem) && strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}

// wantSoundTables wants Check and doctor to find nothing wrong with the tables.
func (s *site) wantSoundTables(st store) {
	s.Helper()
	must.Succeed(s, st.Check(s.Context()))
	for _, line := range s.complaints(st, "") {
		if check, _, _ := strings.Cut(line, ":"); slices.Contains([]string{"schema", "tables", "indexes", "functions", "rights"}, check) {
			s.Errorf("doctor: %s", line)
		}
	}
}

// wantError ends the test unless err contains a text. It returns the whole text of err.
func (s *site) wantError(err error, text string) string {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("got the error %v, want %q", err, text)
	}
	return err.Error()
}

var printedSQL = regexp.MustCompile(`(?m)(?:^|: |run )((?:ALTER|BEGIN|CREATE|DROP|GRANT|INSERT|KILL|SELECT \w+\().*)`)

// runPrintedSQL executes the SQL at the ends of the lines of a message.
func (s *site) runPrintedSQL(message string) {
	s.Helper()
	found := printedSQL.FindAllStringSubmatch(message, -1)
	if len(found) == 0 {
		s.Fatalf("there is no SQL in: %s", message)
	}

	done := map[string]bool{} // each worker of the shop says the same
	for _, match := range found {
		if !done[match[1]] {
			s.exec(match[1])
		}
		done[match[1]] = true
	}
}
