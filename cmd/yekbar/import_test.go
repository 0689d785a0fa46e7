package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

func (s *shop) exec(texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		if _, err := s.db.Exec(text); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestImport(t *testing.T) {
	s := newShop(t)
	s.exec("CREATE TABLE inbox (id TEXT, handler TEXT, at TEXT)",
		`INSERT INTO inbox VALUES ('a', 'stock', '2026-01-02 03:04:05'), ('b', 'stock', '2099-01-01 00:00:00'), ('a', 'mail', NULL),
			(NULL, 'stock', '2026-01-02'), ('bell', 'stock', '2026-01-02'), ('done', 'stock', '2026-01-02'), ('open', 'stock', NULL), ('odd', 'stock', 'yesterday')`)
	args := []string{"import", "--table", "inbox", "--id-column", "id", "--time-column", "at", "--consumer-column", "handler", "--consumer-value", "stock", "--consumer", "inventory", "--reason", "move"}
	s.want(3, "7 rows read: 2 new, 1 claimed before, 4 refused; this was a dry run", append(args, "--dry-run")...)
	if _, err := s.store.Claim(t.Context(), "inventory", "a"); err == nil {
		t.Error("the dry run has made a claim")
	}
	s.want(3, "7 rows read: 2 new, 1 claimed before, 4 refused", args...)
	o := s.object(3, args...)
	if o["new"] != 0.0 || o["old"] != 3.0 || len(o["refused"].([]any)) != 4 {
		t.Errorf("again: %v", o)
	}
	a, err := s.store.Claim(t.Context(), "inventory", "a")
	if err != nil || !a.At.Equal(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)) {
		t.Errorf("%+v, %v", a, err)
	}
	b, err := s.store.Claim(t.Context(), "inventory", "b")
	if err != nil || time.Since(b.At) > time.Hour || b.At.After(time.Now().Add(time.Hour)) {
		t.Errorf("a time in the future became the claim %+v, %v", b, err)
	}
	args[len(args)-3] = "inventary"
	s.want(5, `did you mean "inventory"? To import`, args...)
	s.want(3, "4 new, 0 claimed before, 3 refused", append(args, "--new")...)
	s.want(4, "--table", "import", "--table", "none", "--id-column", "id", "--consumer", "inventory", "--reason", "x")
}

// A message that was received but not consumed must not become a claim.
// Otherwise the broker would deliver it again, and it would be treated as a
// duplicate.
func TestImportRefusesUnprocessedMessages(t *testing.T) {
	s := newShop(t)
	s.exec(`CREATE TABLE InboxState (MessageId TEXT, ConsumerId TEXT, Received TEXT, Consumed TEXT, Delivered TEXT)`,
		`INSERT INTO InboxState VALUES ('m-1', 'c', '2026-01-02', '2026-01-02', '2026-01-02'), ('m-2', 'c', '2026-01-02', NULL, NULL)`)
	args := []string{"import", "--table", "InboxState", "--id-column", "MessageId", "--consumer", "inventory", "--reason", "move"}
	s.want(2, "--time-column Consumed", args...)
	s.want(2, "--time-column Consumed", append(args, "--time-column", "Received")...)
	args = append(args, "--time-column", "consumed")
	s.want(3, "it has no Consumed", args...)
	if s.state("m-1") != yekbar.StateApplied {
		t.Error("m-1 is not claimed")
	}
	if _, err := s.store.Claim(t.Context(), "inventory", "m-2"); err == nil {
		t.Error("m-2 was never consumed, and is claimed")
	}
	s.want(0, "2 rows read: 1 new, 1 claimed before", append(args, "--untimed")...)
}

// If the other library still has to deliver messages that its handlers sent,
// they would be lost.
func TestImportRefusesUnsentMessages(t *testing.T) {
	s := newShop(t)
	s.exec("CREATE TABLE InboxState (MessageId TEXT, ConsumerId TEXT, Received TEXT, Consumed TEXT, Delivered TEXT)",
		"INSERT INTO InboxState VALUES ('m-1', 'c', '2026-01-02', '2026-01-02', NULL), ('m-2', 'c', '2026-01-02', NULL, NULL), ('m-3', 'd', '2026-01-02', '2026-01-02', '2026-01-02')",
		"CREATE TABLE OutboxData (MessageId TEXT, Dispatched INTEGER, DispatchedAt TEXT, Operations TEXT)",
		"INSERT INTO OutboxData VALUES ('n-1', 1, '2026-01-02', ''), ('n-2', 0, NULL, '[]')")
	mass := strings.Fields("import --table InboxState --id-column MessageId --time-column Consumed --consumer inventory --reason move --consumer-column ConsumerId --consumer-value")
	s.want(2, "no Delivered for 1 of the processed messages", append(mass, "c")...)
	s.want(0, "1 new", append(mass, "d")...)
	s.want(3, "2 rows read: 1 new, 0 claimed before, 1 refused", append(mass, "c", "--unsent")...)
	outbox := strings.Fields("import --table OutboxData --id-column MessageId --time-column DispatchedAt --consumer inventory --reason move")
	s.want(2, "no DispatchedAt for 1 of the processed messages", outbox...)
	s.want(0, "2 new", append(outbox, "--unsent")...)
}

// An export or a spreadsheet can change IDs, so that they match no message.
func TestImportRefusesDamagedIDs(t *testing.T) {
	s := newShop(t)
	s.exec("CREATE TABLE inbox (id TEXT)", "INSERT INTO inbox VALUES ('a' || char(13)), (char(65279) || 'b'), ('1.23457E+17'), ('{\"$oid\": 1}'), ('c')")
	s.want(3, "1 new, 0 claimed before, 4 refused", strings.Fields("import --table inbox --id-column id --consumer inventory --reason move")...)

	file := filepath.Join(t.TempDir(), "inbox.csv")
	if err := os.WriteFile(file, []byte("id\n0198C5F2-7A1E-7000-8000-000000000001\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := strings.Fields("import --id-column id --consumer inventory --reason move --file " + file)
	s.want(2, "UUIDs in capitals", args...)
	s.want(0, "1 new", append(args, "--id-case", "lower")...)
	if s.state("0198c5f2-7a1e-7000-8000-000000000001") != yekbar.StateApplied {
		t.Error("not claimed in small letters")
	}
}

func TestImportExplainsWrongFiles(t *testing.T) {
	s := newShop(t)
	for content, want := range map[string]string{
		"": "no rows", "id,at\n": "no rows", "a,b\n1,2\n": `no column "id"; it has: a, b`, "id\na,b\n": "line 2: it has 2 values",
		"-- dump\nCREATE TABLE inbox (id int);": "SQL dump", "INSERT INTO inbox VALUES (1)": "SQL dump", "PK\x03\x04\x14\x00\xff": "workbook",
		`[{"id": "a"}, ]`: "object 2", `{"id": "a"`: "object 1",
	} {
		r := s.call(content, strings.Fields("import --file - --id-column id --consumer inventory --reason move")...)
		if r.status != 2 || !strings.Contains(r.stderr, want) {
			t.Errorf("%q: exit status %d, want %q", content, r.status, want)
		}
	}
	s.want(0, "the audit log has no entries", "audit")
}

// Flags that don't fit the table are refused before anything is changed, and
// before the audit log has an entry.
func TestImportComparesFlagsWithTheTable(t *testing.T) {
	s := newShop(t)
	s.exec("CREATE TABLE inbox (id TEXT, consumer_id TEXT, at INTEGER)", "CREATE TABLE old (id TEXT)",
		"INSERT INTO inbox VALUES ('a', 'stock', 1772366400000), ('b', 'mail', 1772366400000)")
	with := func(words string) []string {
		return append([]string{"import", "--consumer", "inventory", "--reason", "move"}, strings.Fields(words)...)
	}
	s.want(5, `no row of inbox has "inventory" in its column consumer_id; there are: "mail", "stock"`, with("--table inbox --id-column id --consumer-column consumer_id")...)
	s.want(2, "rows of several consumers", with("--table inbox --id-column id")...)
	s.want(2, `no column "idd"; it has: id, consumer_id, at`, with("--table inbox --id-column idd")...)
	s.want(2, "--time-unit", with("--table inbox --id-column id --time-column at --consumer-column consumer_id --consumer-value stock")...)
	s.want(2, "use s, ms or us", with("--table inbox --id-column id --time-column at --time-unit m")...)
	s.want(2, "--table NAME or --file FILE", with("--id-column id")...)
	s.want(2, "require each other", with("--table inbox --id-column id --done-column at")...)
	s.want(0, "the audit log has no entries", "audit")
	s.want(0, "0 rows read", with("--table old --id-column id")...)
	s.want(0, "1 new", with("--table inbox --id-column id --time-column at --time-unit ms --consumer-column consumer_id --consumer-value stock")...)
	if c, err := s.store.Claim(t.Context(), "inventory", "a"); err != nil || !c.At.Equal(time.UnixMilli(1772366400000)) {
		t.Errorf("%+v, %v", c, err)
	}
}
