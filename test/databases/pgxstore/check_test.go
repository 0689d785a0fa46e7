package pgxstore_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestPgxStoreCheckFindsWhatIsWrong(t *testing.T) {
	t.Parallel()
	const processed = "yekbar.processed_messages"
	for _, c := range []struct {
		name, sql string
		is        error
		advice    string
	}{
		{"nothing", "SELECT 1", nil, ""},
		{"newer, compatible", "UPDATE yekbar.schema_version SET version = 100", nil, ""},
		{"newer", "UPDATE yekbar.schema_version SET version = 99, min_compatible = 99", yekbar.ErrSchema, "upgrade"},
		{"older", "UPDATE yekbar.schema_version SET version = 0", yekbar.ErrSchema, "run yekbar migrate"},
		{"missing", "DROP TABLE yekbar.schema_version", yekbar.ErrSchema, "run yekbar migrate"},
		{"version unknown", "DELETE FROM yekbar.schema_version", yekbar.ErrSchema, "run yekbar migrate"},
		{"citext", "CREATE EXTENSION citext; ALTER TABLE " + processed + " ALTER message_id TYPE citext", yekbar.ErrSchema, `TYPE text COLLATE "C"`},
		{"char(n)", "ALTER TABLE " + processed + " ALTER message_id TYPE char(200)", yekbar.ErrSchema, `TYPE text COLLATE "C"`},
		{"collation that is not deterministic", `CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false);
			ALTER TABLE ` + processed + ` ALTER message_id TYPE text COLLATE loose`, yekbar.ErrSchema, `TYPE text COLLATE "C"`},
		{"column missing", "ALTER TABLE yekbar.held_messages DROP raw", yekbar.ErrSchema, "no column raw"},
		{"key deferrable", "ALTER TABLE " + processed + " DROP CONSTRAINT processed_messages_pkey; ALTER TABLE " + processed +
			" ADD PRIMARY KEY (consumer_name, message_id) DEFERRABLE", yekbar.ErrSchema, "deferrable"},
		{"unlogged", "ALTER TABLE " + processed + " SET UNLOGGED", yekbar.ErrSchema, "SET LOGGED"},
		{"table missing", "DROP TABLE yekbar.results", yekbar.ErrSchema, "results\" is missing"},
		{"key of one column", "ALTER TABLE " + processed + " DROP CONSTRAINT processed_messages_pkey; ALTER TABLE " + processed +
			" ADD PRIMARY KEY (message_id)", yekbar.ErrSchema, "PRIMARY KEY (consumer_name, message_id)"},
		{"no key", "ALTER TABLE " + processed + " DROP CONSTRAINT processed_messages_pkey", yekbar.ErrSchema, "no primary key"},
		{"key with another name", "ALTER TABLE " + processed + " RENAME CONSTRAINT processed_messages_pkey TO mine", yekbar.ErrSchema, "RENAME CONSTRAINT"},
		{"trigger", `CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
			CREATE TRIGGER gulp BEFORE INSERT ON ` + processed + ` FOR EACH ROW EXECUTE FUNCTION swallow()`, yekbar.ErrSchema, "DROP TRIGGER gulp"},
		{"trigger that does no harm", `CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
			CREATE TRIGGER look AFTER INSERT ON ` + processed + ` FOR EACH ROW EXECUTE FUNCTION look()`, nil, ""},
		{"rule", "CREATE RULE gulp AS ON INSERT TO " + processed + " DO INSTEAD NOTHING", yekbar.ErrSchema, "DROP RULE gulp"},
		{"read-only", "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_read_only = on', current_database()); END $$", yekbar.ErrEnvironment, "default_transaction_read_only"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			if strings.Contains(c.sql, "icu") && s.number("SELECT count(*) FROM pg_collation WHERE collprovider = 'i'") == 0 {
				t.Skip("this server was built without ICU")
			}
			s.exec(c.sql)
			s.pool.Reset()
			err := s.store.Check(t.Context())
			if c.is == nil {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.advice) {
				t.Errorf("error %v; want %v with %q", err, c.is, c.advice)
			}
			if yekbar.CountsAsAttempt(err) {
				t.Error("the error counts as an attempt")
			}
		})
	}
}

// Each problem ends with SQL that repairs it. pgxstore and sqlstore report the
// same problems.
func TestPgxStoreCheckMends(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	other := sqlStoreOver(t, s.observer)
	const claims = "ALTER TABLE yekbar.processed_messages "
	for _, c := range []struct{ name, sql, problem string }{
		{"IDs that are padded", claims + "ALTER message_id TYPE char(200)", "byte for byte"},
		{"results of IDs that are cut", "ALTER TABLE yekbar.results ALTER message_id TYPE varchar(20)", "byte for byte"},
		{"claims that a crash empties", claims + "SET UNLOGGED", "not logged"},
		{"held messages that a crash empties", "ALTER TABLE yekbar.held_messages SET UNLOGGED", "not logged"},
		{"no key", claims + "DROP CONSTRAINT processed_messages_pkey", "no primary key"},
		{"a key of one column", claims + "DROP CONSTRAINT processed_messages_pkey, ADD PRIMARY KEY (message_id)", "(message_id)"},
		{"a deferrable key", claims + `DROP CONSTRAINT processed_messages_pkey, ADD CONSTRAINT "my key" PRIMARY KEY (consumer_name, message_id) DEFERRABLE`, "DEFERRABLE"},
		{"a key with another name", claims + `RENAME CONSTRAINT processed_messages_pkey TO "my key"`, `"my key"`},
		{"another key", claims + "ADD CONSTRAINT mine UNIQUE (fingerprint)", "mine"},
		{"another index", "CREATE UNIQUE INDEX mine ON yekbar.processed_messages (fingerprint)", "mine"},
		{"a trigger", `CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
			CREATE TRIGGER "my trigger" BEFORE INSERT ON yekbar.processed_messages FOR EACH ROW EXECUTE FUNCTION swallow()`, "swallow a claim"},
		{"a rule", "CREATE RULE gulp AS ON INSERT TO yekbar.processed_messages DO INSTEAD NOTHING", "swallow a claim"},
		{"a renamed column", "ALTER TABLE yekbar.attempts RENAME failed TO failures", "no column failed"},
		// As after logical replication: there are rows, but the sequences are at
		// their beginning.
		{"the log's sequence", "INSERT INTO yekbar.audit_log (id, actor, reason, action, consumer_name, message_id) VALUES (1, '', '', '', '', '')", "audit_log\" is not as Yekbar made it: its sequence"},
		{"the outbox's sequence", `INSERT INTO yekbar.outbox_messages (position, lane, state, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
			VALUES (7, 0, 'sent', '', '', '', '', '', '', '[]')`, "sequence"},
		{"the held messages' sequence", `INSERT INTO yekbar.held_messages (position, consumer_name, message_id, state, reason, attempts, errors, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
			VALUES (3, 'shop', 'm-1', 'dead', '', 0, '[]', '', '', '', '', '', '', '[]')`, "sequence"},
	} {
		s.exec(c.sql)
		err := s.store.Check(t.Context())
		if err == nil || !strings.Contains(err.Error(), c.problem) || strings.Contains(err.Error(), "\n") {
			t.Fatalf("%s: error %v; want one problem, with %q", c.name, err, c.problem)
		}
		if same := other.Check(t.Context()); same == nil || same.Error() != err.Error() {
			t.Errorf("%s: pgxstore says %v, sqlstore %v", c.name, err, same)
		}
		s.exec(err.Error()[strings.LastIndex(err.Error(), ": ")+2:])
		if err := s.store.Check(t.Context()); err != nil {
			t.Fatalf("%s: after the repair: %v", c.name, err)
		}
	}
}

// sqlStoreOver opens a sqlstore over the same tables.
func sqlStoreOver(t testing.TB, pool *pgxpool.Pool) *sqlstore.Store {
	db := stdlib.OpenDBFromPool(pool)
	t.Cleanup(func() { _ = db.Close() }) // the pool has its own Cleanup
	return sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
}

// For a role without any rights, Check returns the SQL that grants all that it
// needs.
func TestPgxStoreCheckMendsRights(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	s := openShop(t, server.NewDatabase(t), "", nil)
	s.exec(`CREATE ROLE "the clerk" LOGIN PASSWORD 'the clerk'`)
	store := pgxstore.New(s.as("the clerk"), pgxstore.Config{})
	err := store.Check(t.Context())
	if err == nil {
		t.Fatal("Check reports no missing rights")
	}
	for problem := range strings.SplitSeq(err.Error(), "\n") {
		s.exec(problem[strings.LastIndex(problem, ": ")+2:])
	}
	if err := store.Check(t.Context()); err != nil {
		t.Errorf("after the repairs: %v", err)
	}
}

func TestPgxStoreRights(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	s := openShop(t, server.NewDatabase(t), "", nil)
	s.exec("CREATE ROLE clerk LOGIN PASSWORD 'clerk'; GRANT USAGE ON SCHEMA yekbar TO clerk; GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA yekbar TO clerk; CREATE SCHEMA theirs AUTHORIZATION clerk")
	pool := s.as("clerk")
	err := pgxstore.New(pool, pgxstore.Config{}).Check(t.Context())
	if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "UPDATE, DELETE") {
		t.Errorf("without UPDATE and DELETE: %v", err)
	}
	s.exec("GRANT UPDATE, DELETE ON ALL TABLES IN SCHEMA yekbar TO clerk; GRANT SELECT, UPDATE ON stock TO clerk")
	if err := pgxstore.New(pool, pgxstore.Config{}).Check(t.Context()); err != nil {
		t.Errorf("with DML rights: %v", err)
	}
	if got, err := pgxstore.New(pool, pgxstore.Config{}).Attempt(t.Context(), shopClaim("m-1"), takeOne); err != nil || !got[0].Fresh {
		t.Errorf("with DML rights: %+v, %v", got, err)
	}
	// If the schema exists, Migrate needs no right to create one.
	theirs := pgxstore.New(pool, pgxstore.Config{Schema: "theirs"})
	if err := errors.Join(theirs.Migrate(t.Context()), theirs.Check(t.Context()), whole.SQLOf(theirs).MigrateTo(t.Context(), 0)); err != nil {
		t.Errorf("in a schema that the role owns: %v", err)
	}
	if s.number("SELECT count(*) FROM pg_namespace WHERE nspname = 'theirs'") != 1 {
		t.Error("Yekbar dropped a schema that it had not created")
	}
	err = pgxstore.New(pool, pgxstore.Config{Schema: "nowhere"}).Migrate(t.Context())
	wantIs(t, err, yekbar.ErrEnvironment)
}

func TestPgxStorePoolerWithoutPreparedStatements(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	bouncer := servers.StartPgBouncer(t, servers.Options{Upstream: server.URL()})
	url := bouncer.NewDatabase(t)
	open := func(mode pgx.QueryExecMode) *pgxstore.Store {
		return pgxstore.New(pgxFixture{mode: mode}.pool(t, url, 4), pgxstore.Config{})
	}
	if err := open(pgx.QueryExecModeExec).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	err := open(pgx.QueryExecModeCacheStatement).Check(t.Context())
	if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "default_query_exec_mode") {
		t.Errorf("error %v; want ErrEnvironment that says what to do", err)
	}
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		if err := open(mode).Check(t.Context()); err != nil {
			t.Errorf("%v: %v", mode, err)
		}
	}
}

// Check and Migrate work in every query mode, and with a pool of one connection.
func TestPgxStoreOperatesInEveryMode(t *testing.T) {
	t.Parallel()
	for _, mode := range pgxModes {
		store := pgxstore.New(pgxFixture{mode: mode}.pool(t, servers.PostgreSQL(t), 1), pgxstore.Config{Schema: `Msg-1 "it's"`})
		if err := errors.Join(store.Migrate(t.Context()), store.Check(t.Context())); err != nil {
			t.Errorf("%s: %v", mode, err)
		}
	}
}
