package commands

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An installation is a database on a real server, and the program to operate it.
type installation struct {
	t       *testing.T
	program string
	url     string
	db      *sql.DB
	store   *sqlstore.Store
}

// A databaseServer is a server that the program can use.
type databaseServer struct {
	name, driver string
	dialect      sqlstore.Dialect
	url          func(testing.TB) string
	dsn          func(testing.TB, string) string
}

var (
	onPostgreSQL = databaseServer{"PostgreSQL", "pgx", sqlstore.PostgreSQL, servers.PostgreSQL, func(_ testing.TB, url string) string { return url }}
	onPgBouncer  = databaseServer{"PgBouncer", "pgx", sqlstore.PostgreSQL, servers.PgBouncer, bouncerDSN}
	onMariaDB    = databaseServer{"MariaDB", "mysql", sqlstore.MariaDB, servers.MariaDB, drivers.MariaDSN}
	onMySQL      = databaseServer{"MySQL", "mysql", sqlstore.MariaDB, servers.MySQL, drivers.MariaDSN}
)

// install returns a new database without tables.
func (s databaseServer) install(t *testing.T) *installation {
	t.Helper()
	url := s.url(t)
	db, err := sqlstore.Open(s.driver, s.dsn(t, url))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return &installation{t, string(buildProgram(t)), url, db, sqlstore.New(db, s.dialect, sqlstore.Config{})}
}

// call runs the program. It wants an exit status, and a text in the output.
func (o *installation) call(status int, text string, args ...string) string {
	o.t.Helper()
	return o.run(status, text, o.program, args...)
}

// follow runs a command that the program has printed, as a person would paste
// it into a shell. The command begins after the text after, and ends with the
// line.
func (o *installation) follow(status int, text, said, after string) string {
	o.t.Helper()
	_, command, ok := strings.Cut(said, after)
	command, _, _ = strings.Cut(command, "\n")
	if !ok || !strings.HasPrefix(command, "yekbar ") {
		o.t.Fatalf("no command after %q", after)
	}
	command = strings.ReplaceAll(command, "TEXT", "'a long night'")
	return o.run(status, text, "sh", "-c", `yekbar() { "$0" "$@"; }; `+command, o.program)
}

func (o *installation) run(status int, text, name string, args ...string) string {
	o.t.Helper()
	stdout, stderr := o.outputs(status, name, args...)
	if !strings.Contains(stdout+stderr, text) {
		o.t.Errorf("want %q", text)
	}
	return stdout
}

// outputs runs a program, and returns its standard output and its standard error.
func (o *installation) outputs(status int, name string, args ...string) (string, string) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, name, args...)
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	c.Env = append(os.Environ(), "YEKBAR_DATABASE="+o.url, "YEKBAR_BY=ada", "GORACE="+os.Getenv("GORACE")+" atexit_sleep_ms=0")
	err := c.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		o.t.Fatal(err)
	}
	o.t.Logf("%s %s: exit status %d\n%s%s", filepath.Base(name), strings.Join(args, " "), c.ProcessState.ExitCode(), stdout.String(), stderr.String())
	if c.ProcessState.ExitCode() != status {
		o.t.Errorf("want exit status %d", status)
	}
	return stdout.String(), stderr.String()
}

func (o *installation) hold(id string, state yekbar.State, reason string) {
	o.t.Helper()
	m := yekbar.Message{ID: id, Topic: "orders", OrderingKey: "sku-1", Payload: []byte("payload of " + id)}
	h := &yekbar.HeldMessage{Consumer: "inventory", MessageID: id, State: state, Reason: reason, Message: m, Fingerprint: m.Fingerprint(), Attempts: 1, Errors: []string{"why"}, Delay: time.Hour}
	if _, err := whole.Backend(o.store).Hold(o.t.Context(), h, storage.AnyVersion); err != nil {
		o.t.Fatal(err)
	}
}

func (o *installation) claim(id string) yekbar.Claimed {
	o.t.Helper()
	c, err := o.store.Claim(o.t.Context(), "inventory", id)
	if err != nil {
		o.t.Fatal(err)
	}
	return c
}

func (o *installation) exec(texts ...string) {
	o.t.Helper()
	for _, text := range texts {
		if _, err := o.db.ExecContext(o.t.Context(), text); err != nil {
			o.t.Fatalf("%s: %v", text, err)
		}
	}
}

// bouncerDSN returns a DSN without prepared statements: the next transaction
// may run in another session.
func bouncerDSN(_ testing.TB, url string) string {
	separator := "?"
	if strings.Contains(url, "?") {
		separator = "&"
	}
	return url + separator + "default_query_exec_mode=exec"
}

func TestOperators(t *testing.T) {
	t.Parallel()
	for _, d := range []struct {
		databaseServer
		text, at string // column types for IDs and times in the old inbox
		epoch    string // column type for numbers
	}{
		{onPostgreSQL, "uuid", "timestamptz", "bigint"},
		{onPgBouncer, "uuid", "timestamp", "bigint"},
		{onMariaDB, "varchar(64)", "timestamp(6) NULL", "bigint"},
		{onMySQL, "varchar(64)", "timestamp(6) NULL", "bigint"},
	} {
		t.Run(d.name, func(t *testing.T) {
			o := d.install(t)
			o.call(4, "run yekbar migrate", "status")
			o.call(1, "yekbar migrate", "doctor")
			o.call(0, "version", "migrate")
			if err := whole.Backend(o.store).Register(t.Context(), storage.Registration{Consumer: "inventory", Subscription: "nats ORDERS/inventory"}); err != nil {
				t.Fatal(err)
			}
			o.changes()
			o.sends(d.databaseServer)
			o.imports(d.text, d.at, d.epoch)
			o.examines(d.databaseServer)
		})
	}
}

func (o *installation) changes() {
	for i := range 5 {
		o.hold("m-"+strconv.Itoa(i), yekbar.StateDead, yekbar.ReasonAttempts)
	}
	o.hold("p-1", yekbar.StateParked, yekbar.ReasonDelayed)
	why := []string{"--reason", "a test"}
	do := func(words ...string) []string { return append(words, why...) }
	o.call(0, "attempts 5, delayed 1", "status", "inventory")
	o.call(0, "next: yekbar dead list inventory --limit 2 --after", "dead", "list", "inventory", "--limit", "2")
	o.call(0, "payload of m-1", "dead", "show", "inventory", "m-1")
	o.call(0, "replayed", do("dead", "replay", "inventory", "m-1")...)
	o.call(0, "due now", do("parked", "now", "inventory", "p-1")...)
	o.call(0, "discarded", do("dead", "discard", "inventory", "m-2")...)
	o.call(5, "was discarded", do("dead", "replay", "inventory", "m-2")...)
	o.call(0, "replay: 3 messages", do("dead", "replay", "inventory", "--all")...)
	o.call(2, "is parked (replayed)", do("claims", "forget", "inventory", "m-3")...)
	o.call(0, "claim deleted", do("claims", "forget", "inventory", "m-2")...)
	o.call(5, "no message", "claims", "show", "inventory", "m-2")
	o.call(0, "paused", do("pause", "inventory")...)
	o.call(0, "PAUSED by ada", "status")
	o.call(0, "resumed", do("resume", "inventory")...)
	o.call(0, "there is no watermark yet", do("prune", "inventory", "--retention", "1h")...)
	var log struct {
		Entries []struct{ Action, By, Reason string }
	}
	if err := json.Unmarshal([]byte(o.call(0, "", "audit", "inventory", "--json")), &log); err != nil {
		o.t.Fatal(err)
	}
	var actions []string
	for _, e := range log.Entries {
		actions = append(actions, e.Action)
	}
	if got := strings.Join(actions, " "); got != "prune resume pause forget replay replay replay discard due replay" {
		o.t.Errorf("the audit log has %s", got)
	}
	due, err := whole.Backend(o.store).TakeDue(o.t.Context(), "inventory", 10, time.Minute)
	if err != nil || len(due) != 5 {
		o.t.Errorf("%d messages are due, want m-0, m-1, m-3, m-4 and p-1: %v", len(due), err)
	}
}

func (o *installation) imports(text, at, epoch string) {
	o.exec("CREATE TABLE old_inbox (id "+text+" NULL, producer varchar(64) NULL, handled "+at+", n "+epoch+" NULL)",
		"INSERT INTO old_inbox VALUES ('0198c5f2-7a1e-7000-8000-000000000001', NULL, '2026-01-02 03:04:05', 1), ('0198c5f2-7a1e-7000-8000-000000000002', '/shop', '2036-01-02 03:04:05', 1), (NULL, NULL, NULL, 1), ('0198c5f2-7a1e-7000-8000-000000000003', NULL, NULL, 1)")
	args := []string{"import", "--table", "old_inbox", "--id-column", "id", "--source-column", "producer", "--time-column", "handled", "--consumer", "inventory", "--reason", "move", "--batch", "2"}
	o.call(3, "4 rows read: 2 new, 0 claimed before, 2 refused", args...)
	args = append(args, "--untimed")
	o.call(3, "4 rows read: 1 new, 2 claimed before, 1 refused", args...)
	if c := o.claim("0198c5f2-7a1e-7000-8000-000000000001"); c.State != yekbar.StateApplied || !c.At.Equal(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)) {
		o.t.Errorf("%+v", c)
	}
	now := o.claim("0198c5f2-7a1e-7000-8000-000000000003").At
	if c := o.claim("/shop 0198c5f2-7a1e-7000-8000-000000000002"); c.At.Sub(now).Abs() > time.Minute {
		o.t.Errorf("a time in the future became a claim of %v", c.At)
	}
	args[slices.Index(args, "handled")] = "n"
	o.call(2, "--time-unit", args...)
	o.call(3, "3 claimed before, 1 refused", append(args, "--time-unit", "s")...)
	o.exec("UPDATE old_inbox SET producer = 'shop'")
	args = append(args[:len(args)-1], "--consumer-column", "producer", "--consumer-value", "stock")
	o.call(5, `there are: "shop"`, args...)
}

func (o *installation) examines(s databaseServer) {
	name, postgreSQL := s.name, s.dialect == sqlstore.PostgreSQL
	// The PostgreSQL test server doesn't fsync, which is a problem for the doctor.
	status := 0
	if postgreSQL {
		status = 1
	}
	said := o.call(status, "version "+strconv.Itoa(schema.Version), "doctor")
	if durable := !strings.Contains(said, "fsync is off"); durable == postgreSQL {
		o.t.Errorf("fsync is found to be on: %v", durable)
	}
	if strings.Contains(said, "can't check this") {
		o.t.Error("the doctor could not check something")
	}
	if pooled := strings.Contains(said, "there is one, such as PgBouncer"); pooled != (name == "PgBouncer") {
		o.t.Errorf("a pooler is noticed: %v", pooled)
	}
	if !postgreSQL {
		// MySQL 8.0.19 alters this table only if the default is set again, as the migrations do.
		o.exec("ALTER TABLE yekbar_held_messages ALTER COLUMN held_at SET DEFAULT (UTC_TIMESTAMP(6)), DROP INDEX `due`")
	} else {
		o.exec("DROP INDEX yekbar.held_messages_due")
	}
	o.call(status, "missing or invalid", "doctor")
	if name == "PostgreSQL" {
		o.findsOddSettings(status)
	}
	tx, err := o.db.BeginTx(o.t.Context(), nil)
	if err != nil {
		o.t.Fatal(err)
	}
	defer func() {
		if err := tx.Rollback(); err != nil {
			o.t.Error(err)
		}
	}()
	if _, err := tx.Exec("UPDATE old_inbox SET n = 2"); err != nil {
		o.t.Fatal(err)
	}
	if !postgreSQL {
		// The server caches INNODB_TRX until it was not read for 0.1 s.
		o.exec("DO SLEEP(0.2)")
	}
	o.call(status, "the oldest has been open for", "doctor")
	if !postgreSQL {
		drivers.RunUnreadable(o.t, s.dsn(o.t, o.url))
		o.exec("DO SLEEP(0.2)")
		o.call(status, "the oldest has been open for", "doctor")
	}
	o.call(1, "nats-server running there", "doctor", "--broker", "nats://ada:s3cr3t@127.0.0.1:1/ORDERS/inventory")
}

// findsOddSettings changes the default isolation, and leaves many dead rows in
// the claims.
func (o *installation) findsOddSettings(status int) {
	set := func(to string) {
		o.exec(`DO $$ BEGIN EXECUTE format('ALTER DATABASE %I ` + to + `', current_database()); END $$`)
	}
	set("SET default_transaction_isolation = serializable")
	o.call(status, "default_transaction_isolation is serializable", "doctor")
	set("RESET default_transaction_isolation")
	set("SET neon.timeline_id = abc") // Neon has fsync off, like the test server
	o.call(0, "Neon keeps commits", "doctor")
	set("RESET neon.timeline_id")

	o.exec("ALTER TABLE yekbar.processed_messages SET (autovacuum_enabled = off)")
	o.exec("INSERT INTO yekbar.processed_messages (consumer_name, message_id, state) SELECT 'bloated', i::text, 'applied' FROM generate_series(1, 11000) i")
	o.exec("DELETE FROM yekbar.processed_messages WHERE consumer_name = 'bloated'")
	// The statistics of a session are updated when it ends, or after a second.
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	dead := 0
	for range 300 {
		if err := o.db.QueryRow("SELECT n_dead_tup FROM pg_stat_user_tables WHERE schemaname = 'yekbar' AND relname = 'processed_messages'").Scan(&dead); err != nil {
			o.t.Fatal(err)
		}
		if dead > 10_000 {
			break
		}
		<-tick.C
	}
	o.call(status, "make sure that autovacuum runs", "doctor")
	o.exec("VACUUM yekbar.processed_messages")
}
