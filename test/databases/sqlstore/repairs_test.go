package sqlstore_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// complaints returns the warnings and problems of one of doctor's checks.
func (s *sqlTest) complaints(store any, check string) doctor.Findings {
	return slices.DeleteFunc(doctor.Examine(s.ctx, doctor.Patient{Store: store}), func(f doctor.Finding) bool {
		return f.Check != check || f.Level == doctor.OK || f.Level == doctor.Skipped
	})
}

var printedSQL = regexp.MustCompile(`\b(ALTER|CREATE|DROP|GRANT|REFRESH|REINDEX|SELECT|SET|VACUUM)\b.*`)

// repair runs byHand, or else the SQL that a check prints. It wants the check's findings to go away.
func (s *sqlTest) repair(store any, check, byHand string) {
	s.Helper()
	if byHand != "" {
		s.outside(byHand)
	} else {
		for _, f := range s.complaints(store, check) {
			for text := range strings.SplitSeq(printedSQL.FindString(f.Mend+"\n"+f.Text), "; ") {
				s.outside(text)
			}
		}
	}
	await.Success(s.TB, func() error { // before version 15, PostgreSQL's statistics come late
		if left := s.complaints(store, check); len(left) > 0 {
			return fmt.Errorf("after the repair: %v", left)
		}
		return nil
	})
}

// Other tests run the repairs of columns, tables, claims' keys, rights and the search path.
func TestDoctorsRepairsEndItsFindings(t *testing.T) {
	t.Parallel()
	type damage struct{ check, sql string } // a SELECT returns the statements
	damages := map[sqlstore.Dialect][]damage{
		sqlstore.PostgreSQL: {
			{"indexes", "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'yekbar.held_messages_dead'::regclass"},
			{"indexes", "SELECT 'DROP INDEX yekbar.' || indexname FROM pg_indexes WHERE schemaname = 'yekbar' AND indexdef NOT LIKE '%UNIQUE%' ORDER BY 1"},
			{"indexes", "SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM pg_constraint WHERE connamespace = 'yekbar'::regnamespace AND contype = 'p' AND conname NOT LIKE 'processed%' ORDER BY 1"},
			{"tables", "ALTER TABLE yekbar.results SET UNLOGGED"},
			{"size", "ALTER TABLE yekbar.results SET (autovacuum_enabled = false); INSERT INTO yekbar.results (consumer_name, message_id, result) SELECT 'a', n, '' FROM generate_series(1, 10001) n; DELETE FROM yekbar.results"},
		},
		sqlstore.MariaDB: {
			{"indexes", "SELECT DISTINCT CONCAT('DROP INDEX `', INDEX_NAME, '` ON ', TABLE_NAME) FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND NON_UNIQUE AND TABLE_NAME LIKE 'yekbar%' ORDER BY 1"},
			{"engines", "CREATE TABLE `old, sales` (n int) ENGINE=MyISAM"},
			{"tables", "ALTER TABLE yekbar_results ENGINE=MyISAM"},
		},
		sqlstore.SQLite: {
			{"indexes", "SELECT 'DROP INDEX ' || name FROM sqlite_schema WHERE sql LIKE 'CREATE INDEX%yekbar%' ORDER BY 1"},
		},
	}
	if !testing.Short() {
		damages[sqlstore.SQLite] = append(damages[sqlstore.SQLite], damage{"size", "CREATE TABLE big AS SELECT zeroblob(70000000); DROP TABLE big"})
		damages[sqlstore.PostgreSQL] = append(damages[sqlstore.PostgreSQL], damage{"outbox", `ALTER TABLE yekbar.outbox_messages SET (autovacuum_enabled = false);
			INSERT INTO yekbar.outbox_messages (lane, state, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
			SELECT 0, 'sent', '', '', '', '', '', '', '[]' FROM generate_series(0, 100000); DELETE FROM yekbar.outbox_messages`})
	}
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.PostgreSQL { // transactions of other tests would hold VACUUM up
			d = d.On(d.Start(t, servers.Options{}).NewDatabase)
		}
		s := newSQLTest(t, d, sqlFixture{}).withoutDeadline()
		s.direct.SetMaxIdleConns(0) // a session reports its dead rows when it ends
		for _, c := range damages[d.Dialect] {
			texts := s.statementsOf(c.sql)
			for _, text := range texts {
				alter(t, d, s.direct, text)
			}
			await.Success(t, func() error {
				if len(s.complaints(s.Store, c.check)) == 0 {
					return errors.New("no finding after " + c.sql)
				}
				return nil
			})
			s.repair(s.Store, c.check, "")
			if again := s.statementsOf(c.sql); !slices.Equal(again, texts) {
				t.Fatalf("not all is repaired: got %q, want %q", again, texts)
			}
		}
	})
}

func (s *sqlTest) statementsOf(text string) (all []string) {
	if !strings.HasPrefix(text, "SELECT") {
		return []string{text}
	}
	if err := dbadmin.EachRow(s.ctx, s.direct, text, func(row []string) { all = append(all, row[0]) }); err != nil {
		s.Fatal(err)
	}
	return all
}

func TestChecksLeaveNoErrorInTheServersLog(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	d := drivers.Named(t, "pgx").On(server.NewDatabase)
	s := newSQLTest(t, d, sqlFixture{}).withoutDeadline()
	s.settle("a")
	s.outside("CREATE ROLE clerk LOGIN PASSWORD 'clerk'; CREATE SCHEMA closed; CREATE TABLE closed.sales (n serial PRIMARY KEY); GRANT SELECT ON closed.sales, closed.sales_n_seq TO clerk")
	u, err := url.Parse(s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	u.User = url.UserPassword("clerk", "clerk")
	db := d.Open(t, u.String(), true)
	clerk := sqlstore.New(db, d.Dialect, sqlstore.Config{})
	wantQuiet := func(after string) {
		t.Helper()
		if log := server.Log(); strings.Contains(log, "ERROR") {
			t.Fatalf("after %s:\n%s", after, log)
		}
	}
	for _, c := range [][2]string{
		{"schema", "REVOKE ALL ON SCHEMA yekbar FROM clerk"},
		{"rights", "REVOKE UPDATE ON yekbar.outbox_lanes FROM clerk"},
		{"rights", "REVOKE ALL ON yekbar.worker_minutes, yekbar.message_links, yekbar.entity_versions, yekbar.effect_rates FROM clerk"},
		{"tables", "ALTER TABLE yekbar.held_messages RENAME state TO other"},
		{"tables", "ALTER TABLE yekbar.processed_messages ENABLE ROW LEVEL SECURITY"},
		{"tables", "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO clerk; DROP TABLE yekbar.outbox_messages"},
	} {
		s.outside(c[1])
		if len(s.complaints(clerk, c[0])) == 0 {
			t.Errorf("no finding after %s", c[1])
		}
		s.repair(clerk, c[0], "")
		wantQuiet(c[1])
	}

	clerk = sqlstore.New(db, d.Dialect, sqlstore.Config{})
	h, err := console.New(clerk, console.Config{
		User:   func(*http.Request) (console.User, bool) { return console.User{Name: "ada", View: true}, true },
		Logger: slog.New(slog.DiscardHandler), ReadTimeout: time.Minute,
	})
	if err != nil {
		t.Fatal(err)
	}
	// Without wait, slow checks would still run when the server's log is read.
	for _, page := range []string{"checks?wait=yes", "", "outbox", "effects", "audit", "failures", "message?id=a"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/"+page, nil))
		if w.Code != http.StatusOK {
			t.Errorf("page %q: status %d", page, w.Code)
		}
	}
	admin, _ := dbadmin.Of(whole.SQLOf(clerk))
	admin.HasEntities(s.ctx, "test")
	wantQuiet("the console's pages")
}
