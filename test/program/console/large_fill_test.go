package console_test

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// tableSizes are numbers of rows.
type tableSizes struct {
	claims    int // applied, of ten consumers
	held      int // a sixth is dead, all of "inventory"; the others are parked, of three consumers
	discarded int
	audit     int // other entries
	outbox    int // 60% sent, 30% waiting; the others are scheduled, held or dead
	minutes   int // of 50 workers
}

// designSizes has 100,000 parked and 20,000 dead messages.
var designSizes = tableSizes{claims: 1_000_000, held: 120_000, discarded: 5000, audit: 50_000, outbox: 300_000, minutes: 48 * 60}

// A filler fills a store's tables in SQL, because a store would need an hour.
type filler struct {
	testing.TB
	store   *sqlstore.Store
	db      *sql.DB
	dialect schema.Dialect
	names   schema.Names
	now     time.Time
}

// fillChunk is how many rows one statement inserts, and how many ordering keys there are.
const fillChunk = 10_000

// fillTables fills a migrated store. Dead messages lie between parked ones, so that each
// is in a block of its own: that is the worst case.
func fillTables(t testing.TB, store *sqlstore.Store, n tableSizes) {
	t.Helper()
	f := &filler{TB: t, store: store, now: time.Now().Truncate(time.Second)}
	f.db, f.dialect, f.names = whole.SQLOf(store).Database()
	f.numbers()
	for i := range 10 {
		must.Succeed(f, whole.Backend(store).Register(t.Context(), storage.Registration{Consumer: filledConsumer(i), Subscription: "orders"}))
	}
	must.Succeed(f, whole.Backend(store).Register(t.Context(), storage.Registration{Consumer: "charge", Subscription: effect.Subscription}))

	// Half of the claims are those of "inventory". They come from five sources.
	f.insert(n.claims, schema.ProcessedMessages,
		"consumer_name", "CASE WHEN i % 2 = 0 THEN 'inventory' ELSE CONCAT('consumer-', 1 + i % 9) END",
		"message_id", "CONCAT('/shop-', i % 5, ' applied-', i)", "state", "'applied'", "fingerprint", "hash", "processed_at", f.ago("3600"))
	f.held(n.held)
	f.audit(n)
	f.outbox(n.outbox)
	f.minutes(n.minutes)

	f.exec("DROP TABLE numbers")
	switch f.dialect { // as the servers do by themselves; SQLite doesn't
	case schema.PostgreSQL:
		f.exec("VACUUM ANALYZE")
	case schema.MariaDB:
		f.exec("ANALYZE TABLE {processed_messages}, {held_messages}, {effect_calls}, {audit_log}, {outbox_messages}, {outbox_keys}, {worker_minutes}")
	case schema.SQLite:
		f.exec("PRAGMA wal_checkpoint(TRUNCATE)")
	}
}

func filledConsumer(i int) string {
	if i == 0 {
		return "inventory"
	}
	return fmt.Sprint("consumer-", i)
}

// numbers makes the table from which insert selects. hash is that of the key "customer-n".
func (f *filler) numbers() {
	f.exec("CREATE TABLE numbers (n INTEGER PRIMARY KEY, hash " + map[schema.Dialect]string{schema.PostgreSQL: "bytea", schema.MariaDB: "VARBINARY(16)", schema.SQLite: "BLOB"}[f.dialect] + ")")
	rows := make([]string, fillChunk)
	for n := range rows {
		rows[n] = fmt.Sprintf("(%d, %s)", n, f.bytes(sqlvalue.HashKey(fmt.Sprint("customer-", n))))
	}
	f.exec("INSERT INTO numbers (n, hash) VALUES " + strings.Join(rows, ", "))
}

// held inserts messages with ten errors and a payload of 1 kB. The dead ones have 20
// causes. Of the effects, one in a hundred is unknown, and one in ten has begun a call.
func (f *filler) held(n int) {
	const (
		consumer = "CASE i % 6 WHEN 4 THEN 'charge' WHEN 5 THEN 'consumer-1' ELSE 'inventory' END"
		id       = "CONCAT('/shop-', i % 5, ' held-', i)"
		state    = "CASE WHEN i % 6 = 0 OR i % 600 = 4 THEN 'dead' ELSE 'parked' END"
	)
	var errors []string
	for attempt := range 10 {
		errors = append(errors, fmt.Sprintf(`'"yekbar: consumer ', q, name, q, ': message ', q, id, q, ': reserve the stock of order ', i + %d, ': ', `+
			`'warehouse ', SUBSTR('abcdefghijklmnopqrstuvwxyz', 1 + i %% 120 %% 23, 3), ' has no article ', q, 'B-', i %% 977, q, ' (SQLSTATE 23503) [2026-12-31T09:14:32.000Z, release ', q, 'v1.4.0', q, ']"'`, attempt))
	}
	text := strings.NewReplacer(" q,", " "+f.text(`\"`)+",", " name,", " "+consumer+",", " id,", " "+id+",").Replace(strings.Join(errors, ", ',', "))
	f.insert(n, schema.ProcessedMessages, "consumer_name", consumer, "message_id", id, "state", state, "fingerprint", "hash")
	f.insert(n, schema.HeldMessages, append(f.event("held"),
		"consumer_name", consumer, "message_id", id, "state", state, "attempts", "10", "errors", f.concat("'[', "+text+", ']'"),
		"reason", "CASE WHEN i % 600 = 4 THEN 'unknown' WHEN i % 6000 = 6 THEN 'conflict' WHEN i % 6 = 0 THEN 'attempts' WHEN i % 6 = 4 THEN 'planned' ELSE 'delayed' END",
		"due_at", "CASE WHEN "+state+" = 'parked' THEN "+f.ago("600 - i % 3600")+" END", "held_at", f.ago(fmt.Sprintf("(%d - i) * 7200.0 / %[1]d", n)),
		"ordered", "i % 6 <> 4", "key_hash", "CASE WHEN i % 6 <> 4 THEN hash END", "fingerprint", "hash")...)
	f.insert(n/60, schema.EffectCalls, "consumer_name", "'charge'", "message_id", "CONCAT('/shop-4 held-', i * 60 + 4)", "calls", "1", "begun_at", f.ago("900"), "called_at", f.ago("900"))
}

// audit inserts discarded messages, and newer entries before and after them.
func (f *filler) audit(n tableSizes) {
	h := &yekbar.HeldMessage{Consumer: "inventory", MessageID: "discarded", State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Attempts: 10}
	h.Message.Payload = filledPayload()
	for range 10 {
		h.Errors = append(h.Errors, `yekbar: consumer "inventory": message "discarded": reserve the stock of order 7: warehouse abc has no article "B-7" (SQLSTATE 23503)`)
	}
	_, err := whole.Backend(f.store).Hold(f.Context(), h, storage.AnyVersion)
	must.Succeed(f, err)
	must.Succeed(f, f.store.Discard(f.Context(), h.Consumer, h.MessageID, yekbar.Actor{Name: "ada", Reason: "a test"}))
	var detail []byte
	must.Succeed(f, f.db.QueryRowContext(f.Context(), "SELECT detail FROM "+f.names.Table(f.dialect, schema.AuditLog)+" WHERE action = 'discard'").Scan(&detail))
	entry := []string{"actor", "'ada'", "reason", "'a test'", "consumer_name", "'inventory'"}
	f.insert(n.discarded, schema.ProcessedMessages, "consumer_name", "'inventory'", "message_id", "CONCAT('discarded-', i)", "state", "'dead'")
	f.insert(n.discarded, schema.AuditLog, append(entry, "action", "'discard'", "message_id", "CONCAT('discarded-', i)", "detail", f.bytes(detail))...)
	f.insert(n.audit, schema.AuditLog, append(entry, "action", "'replay'", "message_id", "CONCAT('/shop-', i * 2 % 5, ' applied-', i * 2)")...)
}

// outbox inserts the sent messages first, as they would be. A hundred keys are held.
func (f *filler) outbox(n int) {
	state := fmt.Sprintf("CASE WHEN i < %d THEN 'sent' WHEN n < 100 THEN 'held' WHEN i %% 8 = 0 THEN 'dead' WHEN i %% 8 = 1 THEN 'scheduled' ELSE 'waiting' END", n/10*6)
	f.insert(n, schema.OutboxMessages, append(f.event("outgoing"), "lane", "n % 64", "state", state, "key_hash", "hash", "added_at", f.ago("600"),
		"errors", "CASE WHEN "+state+` = 'dead' THEN '["the broker has refused it: too large"]' ELSE '[]' END`,
		"due_at", "CASE WHEN "+state+" = 'scheduled' THEN "+f.ago("-3600 - i % 3600")+" END",
		"sent_at", "CASE WHEN "+state+" = 'sent' THEN "+f.ago("500")+" END")...)
	f.insert(100, schema.OutboxKeys, "key_hash", "hash", "lane", "n % 64", "due_at", f.ago("-60"))
}

// minutes inserts the rows of 50 workers, of both widths.
func (f *filler) minutes(n int) {
	for _, width := range []int{1, 10} {
		begin := fmt.Sprintf("%d + (i - i %% 50) / 50 * %d", f.now.Unix()%int64(60*width), 60*width)
		f.insert(n/width*50, schema.WorkerMinutes, "width", fmt.Sprint(width), "minute", f.ago(begin), "worker", "CONCAT('worker-', i % 50)",
			"consumer_name", "CASE WHEN i % 10 = 0 THEN 'inventory' ELSE CONCAT('consumer-', i % 10) END",
			"kind", "'worker'", "release_name", "'v1.2.3'", "host", "CONCAT('host-', i % 50)", "state", "'running'", "problems", "'[]'", "topics", `'["orders"]'`,
			"started_at", f.ago("200000"), "state_at", f.ago("200000"), "seen_at", f.ago(fmt.Sprint("(i - i % 50) / 50 * ", 60*width)),
			"applied", "1000 + i % 97", "duplicates", "i % 7", "failed", "i % 3", "lag_ms", "i % 900", "max_lag_ms", "900")
	}
}

// event returns the columns of a message, for insert.
func (f *filler) event(name string) []string {
	return []string{
		"topic", "CONCAT('orders.', i % 7)", "ordering_key", "CONCAT('customer-', n)", "event_id", "CONCAT('" + name + "-', i)", "event_source", "CONCAT('/shop-', i % 5)",
		"event_type", "'order.placed'", "event_subject", "''", "headers", `'[["content-type","application/json"]]'`, "payload", f.bytes(filledPayload()),
	}
}

// filledPayload returns 1 kB of JSON that can't be compressed.
func filledPayload() []byte {
	text := ""
	for len(text) < 1000 {
		text += rand.Text()
	}
	return []byte(`{"note":"` + text + `"}`)
}

// insert inserts rows. columns are pairs of a name and a value in SQL. That can use the
// number i of the row, and n and hash of the table numbers.
func (f *filler) insert(rows int, table string, columns ...string) {
	f.Helper()
	var names, values []string
	for i := 0; i < len(columns); i += 2 {
		names, values = append(names, columns[i]), append(values, columns[i+1])
	}
	for first := 0; first < rows; first += fillChunk {
		f.exec(fmt.Sprintf("INSERT INTO {%s} (%s) SELECT %s FROM (SELECT n + %d AS i, n, hash FROM numbers WHERE n < %d) chunk ORDER BY i",
			table, strings.Join(names, ", "), strings.Join(values, ", "), first, rows-first))
	}
}

// concat is CONCAT for more arguments than it takes. It begins another call at each ','.
func (f *filler) concat(arguments string) string {
	if f.dialect == schema.MariaDB {
		return "CONCAT(" + arguments + ")"
	}
	return "CONCAT(" + strings.ReplaceAll(arguments, ", ',', ", ", ',') || CONCAT(") + ")"
}

// ago returns the time some seconds before the filling began.
func (f *filler) ago(seconds string) string {
	now := "'" + sqltext.Time(f.dialect, f.now) + "'"
	switch f.dialect {
	case schema.PostgreSQL:
		return now + "::timestamptz - (" + seconds + ") * interval '1 second'"
	case schema.MariaDB:
		return "CAST(" + now + " AS DATETIME(6)) - INTERVAL (" + seconds + ") SECOND"
	}
	return "strftime('%Y-%m-%dT%H:%M:%fZ', " + now + ", -(" + seconds + ") || ' seconds')"
}

func (f *filler) text(s string) string {
	if f.dialect == schema.MariaDB {
		s = strings.ReplaceAll(s, `\`, `\\`)
	}
	return "'" + s + "'"
}

func (f *filler) bytes(b []byte) string {
	if f.dialect == schema.PostgreSQL {
		return fmt.Sprintf(`'\x%x'::bytea`, b)
	}
	return fmt.Sprintf("X'%x'", b)
}

var tableInBraces = regexp.MustCompile(`\{\w+\}`)

// exec runs a statement, in which {name} is a table of the store.
func (f *filler) exec(text string) {
	f.Helper()
	text = tableInBraces.ReplaceAllStringFunc(text, func(name string) string { return f.names.Table(f.dialect, strings.Trim(name, "{}")) })
	if _, err := f.db.ExecContext(f.Context(), text); err != nil {
		f.Fatalf("%.200s: %v", text, err)
	}
}
