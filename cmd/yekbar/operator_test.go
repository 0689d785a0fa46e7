package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A shop is a database with a consumer that has dead, parked and applied messages.
type shop struct {
	t     *testing.T
	url   string
	db    *sql.DB
	store *sqlstore.Store
}

func newShop(t *testing.T) *shop {
	t.Helper()
	url := "sqlite:" + filepath.Join(t.TempDir(), "shop.db")
	d, err := database.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	db := d.Open(nil)
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	s := &shop{t, url, db, sqlstore.New(db, d.Dialect, sqlstore.Config{})}
	ctx := t.Context()
	if err := s.store.Migrate(ctx); err != nil {
		t.Fatal(err)
	}
	if err := whole.Backend(s.store).Register(ctx, storage.Registration{Consumer: "inventory", Subscription: "nats ORDERS/inventory"}); err != nil {
		t.Fatal(err)
	}
	s.hold("/shop 536365", yekbar.StateDead, yekbar.ReasonPermanent, `{"invoice":"536365"}`, "sku-1")
	s.hold("bell", yekbar.StateDead, yekbar.ReasonAttempts, "\x1b]0;owned\x07\xff", "")
	s.hold("waits", yekbar.StateParked, yekbar.ReasonDelayed, "later", "")
	s.apply("done")
	return s
}

func (s *shop) hold(id string, state yekbar.State, reason, payload, key string) {
	s.t.Helper()
	m := yekbar.Message{ID: id, Topic: "orders", OrderingKey: key, Payload: []byte(payload)}
	if source, rest, ok := strings.Cut(id, " "); ok {
		m.Source, m.ID = source, rest
	}
	m.Header.Add("Tenant", "eu\x1b[2J")
	held, err := whole.Backend(s.store).Hold(s.t.Context(), &yekbar.HeldMessage{
		Consumer: "inventory", MessageID: id, State: state, Reason: reason, Message: m, Fingerprint: m.Fingerprint(),
		Attempts: 2, Errors: []string{"first", "no article \x1b[31m85123A"}, Delay: time.Hour,
	}, storage.AnyVersion)
	if err != nil || !held {
		s.t.Fatal(held, err)
	}
}

func (s *shop) apply(id string) {
	s.t.Helper()
	_, err := s.store.Attempt(s.t.Context(), []yekbar.Claim{{Consumer: "inventory", MessageID: id, Fingerprint: []byte{1, 2}}}, func(context.Context, *sql.Tx, []int) error { return nil })
	if err != nil {
		s.t.Fatal(err)
	}
}

// call runs the program with the shop's database.
func (s *shop) call(stdin string, args ...string) result {
	s.t.Helper()
	return call(s.t, strings.NewReader(stdin), append(args, "--database", s.url)...)
}

// want runs the program, and checks the exit status and a text in the output.
// The output must not contain control characters.
func (s *shop) want(status int, text string, args ...string) result {
	s.t.Helper()
	r := s.call("", args...)
	if r.status != status || !strings.Contains(r.stdout+r.stderr, text) {
		s.t.Errorf("yekbar %q: exit status %d, want %d and %q", args, r.status, status, text)
	}
	for _, c := range []byte(r.stdout + r.stderr) {
		if c < ' ' && c != '\n' && c != '\t' || c == 0x7f {
			s.t.Errorf("yekbar %q prints a control character: %q", args, r.stdout+r.stderr)
			break
		}
	}
	return r
}

// object runs the program with --json, and returns the object.
func (s *shop) object(status int, args ...string) map[string]any {
	s.t.Helper()
	r := s.want(status, "", append(args, "--json")...)
	var o map[string]any
	if err := json.Unmarshal([]byte(r.stdout), &o); err != nil || strings.Count(r.stdout, "\n") != 1 {
		s.t.Fatalf("not one JSON object on one line: %v: %q", err, r.stdout)
	}
	return o
}

func (s *shop) state(id string) yekbar.State {
	s.t.Helper()
	c, err := s.store.Claim(s.t.Context(), "inventory", id)
	if err != nil {
		s.t.Fatal(err)
	}
	return c.State
}

func TestOperatorsReadCommands(t *testing.T) {
	s := newShop(t)
	s.want(0, "inventory", "status")
	s.want(0, "permanent 1", "status", "inventory")
	s.want(5, `did you mean "inventory"?`, "status", "inventroy")
	s.want(0, "'/shop 536365'", "dead", "list", "inventory")
	s.want(0, "next: yekbar dead list --limit 1 --after ", "dead", "list", "--limit", "1")
	s.want(2, "reasons are", "dead", "list", "--held-as", "bad")
	s.want(2, "--limit", "dead", "list", "--limit", "0")
	s.want(0, "due in", "parked", "list")
	s.want(0, `{"invoice":"536365"}`, "dead", "show", "inventory", "/shop 536365")
	s.want(0, "|.]0;owned", "dead", "show", "inventory", "bell")
	s.want(0, "/shop 536365", "dead", "show", "inventory", "536365")
	s.want(5, "it was applied", "dead", "show", "inventory", "done")
	s.want(5, "parked show inventory waits", "dead", "show", "inventory", "waits")
	s.want(0, "it took effect", "claims", "show", "inventory", "done")
	s.want(5, "no claim", "claims", "show", "inventory", "nothing like any")
	s.want(0, "/shop 536365", "claims", "show", "inventory", "536365")
	s.want(0, "1 message of inventory held as permanent", "dead", "causes")
	s.want(0, "bell", "dead", "list", "--error", "no article", "--held-as", "attempts")
	s.want(0, "the audit log has no entries", "audit")

	list := s.object(0, "dead", "list")
	if n := len(list["messages"].([]any)); n != 2 {
		t.Errorf("%d dead messages", n)
	}
	show := s.object(0, "dead", "show", "inventory", "bell")
	if p := show["payload"].(map[string]any); p["base64"] == nil || p["text"] != nil {
		t.Errorf("payload %v", p)
	}
}

func TestAConflictIsNotComparedWithAPayloadThatIsGone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.hold("twice", yekbar.StateDead, yekbar.ReasonConflict, "{}", "")
	s.want(0, "the original's payload is not kept", "dead", "show", "inventory", "twice")
	s.want(0, "dead replay inventory twice --even-if-applied", "dead", "show", "inventory", "twice")
}

func TestPayloadGoesToANewFile(t *testing.T) {
	s := newShop(t)
	file := filepath.Join(t.TempDir(), "payload")
	s.want(0, "written to", "dead", "show", "inventory", "bell", "--raw", file)
	got, err := os.ReadFile(file)
	if err != nil || string(got) != "\x1b]0;owned\x07\xff" {
		t.Errorf("%q, %v", got, err)
	}
	s.want(2, "exists", "dead", "show", "inventory", "bell", "--raw", file)
	if r := s.call("", "dead", "show", "inventory", "bell", "--raw", "-"); r.stdout != "\x1b]0;owned\x07\xff" {
		t.Errorf("%q", r.stdout)
	}
}

func TestOperatorsChangeCommands(t *testing.T) {
	s := newShop(t)
	why := []string{"--by", "ada", "--reason", "a test"}
	do := func(args ...string) []string { return append(args, why...) }
	s.want(2, "--reason", "pause", "inventory")
	s.want(0, "paused", do("pause", "inventory")...)
	s.want(0, "already paused, by ada", do("pause", "inventory")...)
	s.want(0, "PAUSED by ada", "status")
	s.want(0, "resumed", do("resume", "inventory")...)

	r := s.call(`{"corrected": true}`, do("dead", "replay", "inventory", "/shop 536365", "--payload", "-")...)
	if r.status != 0 || s.state("/shop 536365") != yekbar.StateParked || !strings.Contains(r.stderr, "may have been applied") {
		t.Error("not replayed, or not warned of later messages of the key")
	}
	s.want(0, "corrected", "parked", "show", "inventory", "/shop 536365")
	s.want(5, "not dead but parked", do("dead", "replay", "inventory", "/shop 536365")...)
	s.want(5, "not dead but parked", do("dead", "discard", "inventory", "waits")...)
	s.want(0, "due now", do("parked", "now", "inventory", "waits")...)
	s.want(3, "1 of 2 messages were not changed", do("dead", "discard", "inventory", "bell", "none")...)
	s.want(5, "was discarded", do("dead", "show", "inventory", "bell")[:4]...)
	s.want(2, "--all", do("dead", "replay", "inventory")...)
	s.want(0, "restored", do("dead", "restore", "inventory", "bell")...)
	s.want(2, "is dead (attempts)", do("claims", "forget", "inventory", "bell")...)
	s.want(0, "1 message\n", do("dead", "discard", "inventory", "--all", "--held-as", "attempts")...)
	s.want(0, "takes effect a second time", do("claims", "forget", "inventory", "done")...)
	s.want(5, "no claim", do("claims", "forget", "inventory", "done")...)
	s.want(0, "to 'nats NEW/inventory'", do("consumers", "confirm", "inventory", "--subscription", "nats NEW/inventory")...)
	s.want(0, "nothing would be deleted", do("prune", "inventory", "--dry-run")...)
	s.want(0, "no watermark", do("prune", "inventory", "--retention", "1h")...)

	entries := s.object(0, "audit")["entries"].([]any)
	var actions []string
	for _, e := range entries {
		e := e.(map[string]any)
		actions = append(actions, e["action"].(string))
		if e["by"] != "ada" || e["reason"] != "a test" {
			t.Errorf("an entry by %v because of %v", e["by"], e["reason"])
		}
	}
	if got := strings.Join(actions, " "); got != "prune confirm forget discard restore discard due replay correct resume pause pause" {
		t.Errorf("the audit log has %s", got)
	}
}

func TestASecondPauseKeepsTheFirst(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.want(0, "paused", "pause", "inventory", "--by", "ada", "--reason", "a migration")
	s.want(0, "the first pause keeps its reason", "pause", "inventory", "--by", "bob", "--reason", "to be safe")
	s.want(0, "PAUSED by ada", "status")
	s.want(0, "bob: to be safe", "audit")
}

func TestReplayOfAll(t *testing.T) {
	s := newShop(t)
	for i := range 450 { // more than two pages
		s.hold(fmt.Sprintf("m-%d", i), yekbar.StateDead, yekbar.ReasonAttempts, "x", "")
	}
	s.want(0, "would change 451 messages", "dead", "replay", "inventory", "--all", "--held-as", "attempts", "--dry-run", "--reason", "fixed")
	s.want(0, "replay: 451 messages", "dead", "replay", "inventory", "--all", "--held-as", "attempts", "--reason", "fixed")
	if s.state("/shop 536365") != yekbar.StateDead || s.state("m-0") != yekbar.StateParked {
		t.Error("the wrong ones were replayed")
	}
}

func TestDoctor(t *testing.T) {
	s := newShop(t)
	s.want(0, fmt.Sprint("version ", schema.Version), "doctor")
	if o := s.object(0, "doctor"); o["worst"] != "ok" {
		t.Errorf("%v", o)
	}
	if _, err := s.db.Exec("CREATE TRIGGER swallow BEFORE INSERT ON yekbar_processed_messages BEGIN SELECT RAISE(IGNORE); END"); err != nil {
		t.Fatal(err)
	}
	s.want(1, "swallow", "doctor")
	s.want(1, "yekbar migrate", "doctor", "--prefix", "none_")
	r := call(t, nil, "doctor", "--database", "sqlite:/none/at/all.db")
	if r.status != 1 || !strings.Contains(r.stdout, "yekbar migrate creates") {
		t.Errorf("exit status %d", r.status)
	}
}

// No command writes to tables that only newer releases can use.
func TestNewerTablesAreLeftAlone(t *testing.T) {
	s := newShop(t)
	s.exec("UPDATE yekbar_schema_version SET version = 99")
	s.want(0, "inventory", "status")
	s.want(0, "already have version 99", "migrate")
	s.exec("UPDATE yekbar_schema_version SET min_compatible = 99")
	for _, args := range []string{
		"status", "pause inventory --reason x", "dead list", "dead replay inventory bell --reason x", "claims forget inventory done --reason x",
		"prune inventory --reason x", "relay --to nats://127.0.0.1:1", "migrate", "migrate --to 0 --force",
	} {
		s.want(4, "upgrade it", strings.Fields(args)...)
	}
}

func TestPruneDryRun(t *testing.T) {
	s := newShop(t)
	claims := func() (n int) {
		if err := s.db.QueryRow("SELECT COUNT(*) FROM yekbar_processed_messages").Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	s.exec("UPDATE yekbar_processed_messages SET processed_at = '2020-01-01T00:00:00.000Z' WHERE message_id = 'done'")
	before := claims()
	args := []string{"prune", "inventory", "--retention", "30d", "--dry-run", "--reason", "x"}
	s.want(0, "1 claim from before", args...)
	if o := s.object(0, args...); o["would_delete"] != 1.0 || o["dry_run"] != true {
		t.Errorf("%v", o)
	}
	if after := claims(); after != before {
		t.Errorf("there were %d claims, and are %d after a trial", before, after)
	}
}

func TestPruneAfterAnImport(t *testing.T) {
	s := newShop(t)
	s.exec("CREATE TABLE inbox (id TEXT, at TEXT)", "INSERT INTO inbox VALUES ('old', '2020-01-01')")
	s.want(0, "no watermark", "prune", "inventory", "--retention", "30d", "--reason", "x")
	s.want(0, "a month is 30d", "prune", "inventory", "--retention", "1m", "--reason", "x")
	s.want(2, "30d or 2w", "prune", "inventory", "--retention", "30 days", "--reason", "x")
	s.want(0, "1 new", "import", "--table", "inbox", "--id-column", "id", "--time-column", "at", "--consumer", "inventory", "--reason", "x")
	// Without the import, the watermark would have moved by now.
	s.exec("UPDATE yekbar_consumers SET first_seen = '2021-01-01T00:00:00.000Z', watermark_called_at = '2021-01-01T00:00:00.000Z'")
	s.want(0, "--retention does nothing until", "prune", "inventory", "--retention", "1m", "--reason", "x")
	var watermark sql.NullString
	if err := s.db.QueryRow("SELECT watermark FROM yekbar_consumers").Scan(&watermark); err != nil || watermark.Valid {
		t.Errorf("the watermark is %v: %v", watermark, err)
	}
}

func TestTablesAreNamedByTheEnvironment(t *testing.T) {
	s := newShop(t)
	t.Setenv("YEKBAR_PREFIX", "none_")
	s.want(4, "run yekbar migrate", "status")
	s.want(0, "inventory", "status", "--prefix", "yekbar_")
}

func TestHelpSaysWhereToBegin(t *testing.T) {
	if r := call(t, nil, "help"); r.status != 0 || !strings.Contains(r.stdout, "yekbar status") || !strings.Contains(r.stdout, "YEKBAR_DATABASE") {
		t.Errorf("exit status %d", r.status)
	}
	if r := call(t, nil, "status"); r.status != 2 || !strings.Contains(r.stderr, "set YEKBAR_DATABASE to sqlite:PATH") {
		t.Errorf("exit status %d", r.status)
	}
}

func TestMissingTables(t *testing.T) {
	s := newShop(t)
	s.want(4, "yekbar migrate", "status", "--prefix", "none_")
	file := filepath.Join(t.TempDir(), "none.db")
	if r := call(t, nil, "status", "--database", "sqlite:"+file); r.status != 4 || !strings.Contains(r.stderr, "is the path right?") {
		t.Errorf("exit status %d", r.status)
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("status has created the missing file")
	}
	if r := call(t, nil, "status", "--database", "postgres://ada:s3cr3t@127.0.0.1:1/shop"); r.status != 4 || strings.Contains(r.stderr, "s3cr3t") {
		t.Errorf("exit status %d", r.status)
	}
}

func TestBrokerURLs(t *testing.T) {
	s := newShop(t)
	for url, status := range map[string]int{
		"nats://ada:s3cr3t@127.0.0.1:1/ORDERS/inventory": 4, "nats://s3cr3t@127.0.0.1:1/ORDERS/inventory": 4,
		"nats://ada:s3cr3t@127.0.0.1:1": 2, "nats://ada:s3cr3t@127.0.0.1:1/ORDERS": 2, "amqp://ada:s3cr3t@127.0.0.1/a/b": 2, "nats://ada:s3cr3t/x@h/a/b": 2,
	} {
		r := s.want(status, "", "rewind", "inventory", "--reason", "x", "--broker", url)
		if strings.Contains(r.stderr, "s3cr3t") || strings.Contains(r.stderr, "SQLite") {
			t.Errorf("%q contains the password, or names the database", r.stderr)
		}
	}
	if r := s.want(1, "problem  broker", "doctor", "--broker", "nats://ada:s3cr3t@127.0.0.1:1/ORDERS/inventory"); strings.Contains(r.stdout, "s3cr3t") {
		t.Error("the output contains the password")
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	for _, args := range []string{
		"status", "pause", "resume", "dead causes", "dead list", "dead show", "dead replay", "dead discard", "dead restore", "parked list", "parked show", "parked now",
		"effects list", "effects show", "effects resolve", "effects restored", "recover",
		"claims show", "claims forget", "consumers confirm", "audit", "prune", "rewind", "import", "doctor",
		"relay", "outbox list", "outbox show", "outbox retry", "outbox discard", "outbox restore", "outbox stats",
	} {
		r := call(t, nil, append(strings.Fields(args), "--help")...)
		for _, want := range []string{"Examples:", "Exit status:", "JSON: ", "--json"} {
			if r.status != 0 || !strings.Contains(r.stdout, want) {
				t.Errorf("yekbar %s --help has no %q", args, want)
			}
		}
	}
}
