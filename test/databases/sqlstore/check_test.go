package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// alter changes a table. MySQL 8.0.19 takes an expression as a time's default for the
// zero date, so there it needs a session that allows one.
func alter(t *testing.T, d drivers.Driver, db *sql.DB, text string) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	texts := []string{text}
	if d.Name == "MySQL" {
		texts = []string{"SET @before = @@sql_mode, sql_mode = 'STRICT_TRANS_TABLES'", text, "SET sql_mode = @before"}
	}
	for _, text := range texts {
		if _, err := conn.ExecContext(t.Context(), text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
}

// Check finds each change of a table that would make a claim unreliable.
func TestSQLStoreCheck(t *testing.T) {
	t.Parallel()
	type changes map[string][]string // the statements of each
	pg := changes{
		"a trigger that swallows the claim": {
			"CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
			"CREATE TRIGGER swallow BEFORE INSERT ON yekbar.processed_messages FOR EACH ROW EXECUTE FUNCTION swallow()",
		},
		"a rule": {"CREATE RULE swallow AS ON INSERT TO yekbar.processed_messages DO INSTEAD NOTHING"},
		"a deferrable key": {
			"ALTER TABLE yekbar.processed_messages DROP CONSTRAINT processed_messages_pkey",
			"ALTER TABLE yekbar.processed_messages ADD PRIMARY KEY (consumer_name, message_id) DEFERRABLE",
		},
		"no key":             {"ALTER TABLE yekbar.processed_messages DROP CONSTRAINT processed_messages_pkey"},
		"another unique key": {"CREATE UNIQUE INDEX ON yekbar.processed_messages (fingerprint)"},
		"a length limit":     {"ALTER TABLE yekbar.processed_messages ALTER message_id TYPE varchar(20)"},
		"a collation that merges case": {
			"CREATE COLLATION merges (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
			"ALTER TABLE yekbar.processed_messages ALTER message_id TYPE text COLLATE merges",
		},
		"newer tables":  {"UPDATE yekbar.schema_version SET version = 99, min_compatible = 99"},
		"missing table": {"DROP TABLE yekbar.schema_version"},
	}
	maria := changes{
		"a trigger":            {"CREATE TRIGGER swallow BEFORE INSERT ON yekbar_processed_messages FOR EACH ROW SET NEW.message_id = 'x'"},
		"an ID that pads":      {"ALTER TABLE yekbar_processed_messages MODIFY message_id VARCHAR(512) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL"},
		"an ID that is cut":    {"ALTER TABLE yekbar_processed_messages MODIFY message_id VARBINARY(20) NOT NULL"},
		"no key":               {"ALTER TABLE yekbar_processed_messages DROP PRIMARY KEY"},
		"another unique key":   {"ALTER TABLE yekbar_processed_messages ADD UNIQUE (fingerprint)"},
		"no transactions":      {"ALTER TABLE yekbar_processed_messages ENGINE=MyISAM"},
		"results of no engine": {"ALTER TABLE yekbar_results ENGINE=MyISAM"},
		"newer tables":         {"UPDATE yekbar_schema_version SET version = 99, min_compatible = 99"},
	}
	lite := changes{
		"a trigger": {"CREATE TRIGGER swallow BEFORE INSERT ON yekbar_processed_messages BEGIN SELECT RAISE(IGNORE); END"},
		"not strict": {"DROP TABLE yekbar_processed_messages",
			"CREATE TABLE yekbar_processed_messages (consumer_name TEXT NOT NULL, message_id TEXT NOT NULL, state TEXT NOT NULL, fingerprint BLOB, processed_at TEXT, envelope BLOB, PRIMARY KEY (consumer_name, message_id)) WITHOUT ROWID"},
		"a collation that merges case": {"DROP TABLE yekbar_processed_messages",
			"CREATE TABLE yekbar_processed_messages (consumer_name TEXT NOT NULL, message_id TEXT NOT NULL COLLATE NOCASE, state TEXT NOT NULL, fingerprint BLOB, processed_at TEXT, envelope BLOB, PRIMARY KEY (consumer_name, message_id)) STRICT, WITHOUT ROWID"},
		"another unique key": {"CREATE UNIQUE INDEX another ON yekbar_processed_messages (fingerprint)"},
		"newer tables":       {"UPDATE yekbar_schema_version SET version = 99, min_compatible = 99"},
	}
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		for name, texts := range map[sqlstore.Dialect]changes{sqlstore.PostgreSQL: pg, sqlstore.MariaDB: maria, sqlstore.SQLite: lite}[d.Dialect] {
			t.Run(name, func(t *testing.T) {
				s, db := d.Store(t, sqlstore.Config{})
				if err := s.Check(t.Context()); err != nil {
					t.Fatalf("before: %v", err)
				}
				if strings.Contains(texts[0], "icu") && errors.Is(db.QueryRow("SELECT 1 FROM pg_collation WHERE collprovider = 'i'").Scan(new(int)), sql.ErrNoRows) {
					t.Skip("this server was built without ICU")
				}
				for _, text := range texts {
					alter(t, d, db, text)
				}
				err := s.Check(t.Context())
				if !errors.Is(err, yekbar.ErrSchema) || yekbar.CountsAsAttempt(err) {
					t.Errorf("Check: %v", err)
				}
			})
		}
		t.Run("newer and compatible", func(t *testing.T) {
			s, db := d.Store(t, sqlstore.Config{})
			table := schema.Names{}.Table(d.Dialect, schema.SchemaVersion)
			if _, err := db.ExecContext(t.Context(), fmt.Sprintf("UPDATE %s SET version = %d", table, schema.Version+1)); err != nil {
				t.Fatal(err)
			}
			if err := s.Check(t.Context()); err != nil {
				t.Errorf("Check: %v", err)
			}
		})
	})
}

// Check works whatever plan PostgreSQL chooses. The plan decides in which order
// the conditions of a query are evaluated.
func TestSQLStoreCheckUnderAnyPlan(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"enable_nestloop", "enable_hashjoin", "enable_indexscan", "enable_seqscan"} {
		s, db := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
		db.SetMaxOpenConns(1)
		if _, err := db.ExecContext(t.Context(), "SET "+setting+" = off"); err != nil {
			t.Fatal(err)
		}
		if err := s.Check(t.Context()); err != nil {
			t.Errorf("%s = off: %v", setting, err)
		}
	}
}

// MariaDB hides the tables that a user has no rights to. Check tells them from
// missing ones, and names the GRANT for each.
func TestSQLStoreCheckNamesMissingRights(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		admin := d.Open(t, dsn, true)
		if err := sqlstore.New(admin, d.Dialect, sqlstore.Config{}).Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		exec := func(text string) {
			t.Helper()
			if _, err := admin.ExecContext(context.WithoutCancel(t.Context()), text); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
		}
		user := servers.UniqueName("clerk")
		exec("CREATE USER " + user + " IDENTIFIED BY '" + user + "'")
		t.Cleanup(func() { exec("DROP USER " + user) })
		exec("GRANT SELECT ON yekbar_schema_version TO " + user)
		_, server, _ := strings.Cut(dsn, "@")
		clerk := sqlstore.New(d.Open(t, user+":"+user+"@"+server, true), d.Dialect, sqlstore.Config{})
		err := clerk.Check(t.Context())
		if !errors.Is(err, yekbar.ErrEnvironment) || errors.Is(err, yekbar.ErrSchema) {
			t.Fatalf("error %v, want ErrEnvironment alone", err)
		}
		for problem := range strings.SplitSeq(err.Error(), "\n") {
			exec(repairOf(problem))
		}
		if err := clerk.Check(t.Context()); err != nil {
			t.Errorf("after the SQL of the errors: %v", err)
		}
	})
}

// The store finds its tables even if the search_path has another schema first.
func TestSQLStoreSearchPath(t *testing.T) {
	t.Parallel()
	s := newSQLTest(t, drivers.Named(t, "pgx"), sqlFixture{})
	s.outside("CREATE SCHEMA other")
	s.outside("CREATE TABLE other.processed_messages (LIKE yekbar.processed_messages)")
	s.outside("DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = other, public', current_database()); END $$")
	s.settle("m-0")
	if !s.settle("m-1") || s.settle("m-1") {
		t.Error("not applied once")
	}
	s.want("m-1", 2, 1)
}

// Check names each missing table and column, and the SQL that repairs it. The
// version of the tables doesn't show that.
func TestSQLStoreCheckNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s, db := d.Store(t, sqlstore.Config{})
		dialect := d.Dialect
		exec := func(text string) {
			t.Helper()
			alter(t, d, db, text)
		}
		columns, err := tablerepair.Columns(dialect)
		if err != nil {
			t.Fatal(err)
		}
		for table, names := range columns {
			if table == schema.SchemaVersion { // without it there is no version
				continue
			}
			if names[0] == "only_row" { // MySQL renames no column that has a CHECK
				names = names[1:]
			}
			name, column := schema.Names{}.Table(dialect, table), schema.Quote(dialect, names[0])
			exec("ALTER TABLE " + name + " RENAME COLUMN " + column + " TO other")
			err := s.Check(t.Context())
			if !errors.Is(err, yekbar.ErrSchema) || !strings.Contains(err.Error(), name+" has no column "+names[0]) {
				t.Errorf("column %s of %s has another name: %v", names[0], table, err)
				exec("ALTER TABLE " + name + " RENAME COLUMN other TO " + column)
				continue
			}
			exec(repairOf(err.Error()))
		}
		if err := s.Check(t.Context()); err != nil {
			t.Fatalf("after the SQL of the errors: %v", err)
		}

		wants := func(problems []string) {
			t.Helper()
			err := s.Check(t.Context())
			if !errors.Is(err, yekbar.ErrSchema) {
				t.Fatalf("error %v, want ErrSchema", err)
			}
			found := strings.Split(err.Error(), "\n")
			for _, problem := range problems {
				if !slices.ContainsFunc(found, func(one string) bool { return strings.Contains(one, problem) }) {
					t.Errorf("%q is not in this error: %v", problem, err)
				}
			}
			for _, one := range found {
				for text := range strings.SplitSeq(repairOf(one), "; ") { // one at a time, for MariaDB's driver
					exec(text)
				}
			}
			if err := s.Check(t.Context()); err != nil {
				t.Fatalf("after the SQL of the errors: %v", err)
			}
		}
		var dropped, missing []string
		for table, names := range columns {
			if table == schema.SchemaVersion {
				continue
			}
			name := schema.Names{}.Table(dialect, table)
			missing = append(missing, "table "+name+" is missing")
			for _, column := range names {
				if repair, err := tablerepair.MakeColumn(schema.Names{}, dialect, table, column); err != nil {
					t.Fatal(err)
				} else if repair != "" {
					exec("ALTER TABLE " + name + " DROP COLUMN " + schema.Quote(dialect, column))
					dropped = append(dropped, "table "+name+" has no column "+column)
				}
			}
		}
		wants(dropped)
		for table := range columns {
			if table != schema.SchemaVersion {
				exec("DROP TABLE " + schema.Names{}.Table(dialect, table))
			}
		}
		wants(missing)
	})
}

// repairOf returns the SQL at the end of a problem that Check reports.
func repairOf(problem string) string { return problem[strings.LastIndex(problem, ": ")+2:] }

// After a copy by logical replication, a sequence can be behind its rows. The
// INSERT then fails, no message is to blame, and the error has the statement
// that repairs it.
func TestSQLStoreSequenceBehind(t *testing.T) {
	t.Parallel()
	s := newSQLTest(t, drivers.Named(t, "pgx"), sqlFixture{})
	box, err := outbox.New(s.Store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	add := func(ctx context.Context, tx *sql.Tx) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "orders", Payload: []byte("1")})
	}
	if _, err := s.attempt(s.ctx, "m-1", add); err != nil {
		t.Fatal(err)
	}
	s.outside("SELECT setval(pg_get_serial_sequence('yekbar.outbox_messages', 'position'), 1, false)")
	_, err = s.attempt(s.ctx, "m-2", add)
	if !errors.Is(err, yekbar.ErrEnvironment) || yekbar.CountsAsAttempt(err) || !strings.Contains(err.Error(), "setval(") {
		t.Errorf("error %v, want ErrEnvironment and its repair", err)
	}
	s.want("m-2", 1, 0)
}
