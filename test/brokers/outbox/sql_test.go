package outbox

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

var oddNames = schema.Names{Schema: `Shop's "é"`, Prefix: "shop1_"}

// A sharedOutbox gets messages from Go and from SQL.
type sharedOutbox struct {
	*testing.T
	dialect       schema.Dialect
	store         *sqlstore.Store
	box           *outbox.Outbox[*sql.Tx]
	db            *sql.DB // the store's
	other         *sql.DB // one session of another program
	add, addBytes string
}

func newSharedOutbox(t *testing.T, d drivers.Driver, dsn string) *sharedOutbox {
	t.Helper()
	w := &sharedOutbox{T: t, dialect: d.Dialect, db: d.Open(t, dsn, true), other: d.Open(t, dsn, false)}
	w.other.SetMaxOpenConns(1)
	w.store = sqlstore.New(w.db, d.Dialect, sqlstore.Config{Schema: oddNames.Schema, Prefix: oddNames.Prefix})
	w.ok(w.store.Migrate(t.Context()))
	w.ok(w.store.InstallOutboxSQL(t.Context()))
	var err error
	w.box, err = outbox.New(w.store, outbox.Config{})
	w.ok(err)
	w.add = drivers.OutboxAdd(d.Dialect, oddNames)
	if w.addBytes = w.add; d.Dialect != sqlstore.SQLite {
		w.addBytes = strings.Replace(w.add, "outbox_add", "outbox_add_bytes", 1)
	}
	return w
}

func (w *sharedOutbox) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *sharedOutbox) sql(text string) string { return sqltext.Statement(w.dialect, oddNames, text) }

// exec executes a statement in the other program's session.
func (w *sharedOutbox) exec(text string, args ...any) {
	w.Helper()
	if _, err := w.other.ExecContext(w.Context(), text, args...); err != nil {
		w.Fatalf("%s with %q: %v", text, args, err)
	}
}

// last returns a column of the newest row.
func (w *sharedOutbox) last(column string) (value string) {
	w.Helper()
	w.ok(w.db.QueryRow(w.sql("SELECT " + column + " FROM {outbox_messages} ORDER BY position DESC LIMIT 1")).Scan(&value))
	return value
}

// lastRow returns the newest row, without its position and added_at.
func (w *sharedOutbox) lastRow() string {
	w.Helper()
	columns := strings.Fields(`lane state key_hash attempts errors due_at sent_at topic ordering_key
		event_id event_source event_type event_subject event_time headers payload`)
	values, into := make([]any, len(columns)), []any{}
	for i := range values {
		into = append(into, &values[i])
	}
	w.ok(w.db.QueryRow(w.sql("SELECT " + strings.Join(columns, ", ") + " FROM {outbox_messages} ORDER BY position DESC LIMIT 1")).Scan(into...))
	return fmt.Sprintf("%+q", values)
}

// wantRowOf compares the newest row with the one that Go writes for m.
func (w *sharedOutbox) wantRowOf(m *yekbar.Message) {
	w.Helper()
	got := w.lastRow()
	w.ok(w.store.InTx(w.Context(), func(ctx context.Context, tx *sql.Tx) error { return w.box.Add(ctx, tx, m) }))
	if want := w.lastRow(); got != want {
		w.Fatalf("SQL and Go wrote different rows:\n%s\n%s", got, want)
	}
}

// oddText returns text on which encoders, collations and JSON parsers disagree.
func oddText(r *rand.Rand, more ...string) string {
	parts := append(more, "a", "Z", " ", "base64:", "BASE64:", "é", "e\u0301", "یکبار", "😀", "한", "\u2028", "\u2029", "\ufffd", "\uffff", "\x7f",
		`"`, `'`, `\`, `\u0000`, `\n`, "/", "<&>", "%", "null", "1", "[]", "$.*", string(rune(1+r.IntN(31))), strings.Repeat("x", r.IntN(70)))
	text := []string{"", "", "", "base64:"}[r.IntN(4)]
	for range r.IntN(5) {
		text += parts[r.IntN(len(parts))]
	}
	return text
}

// onlyASCII escapes JSON as Python does.
func onlyASCII(text []byte) (escaped []byte) {
	for _, unit := range utf16.Encode([]rune(string(text))) {
		if unit < 128 {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// oddMessage returns a message, and its options. Topic and key may contain nul.
func oddMessage(r *rand.Rand, nul string) (*yekbar.Message, map[string]any) {
	m := &yekbar.Message{
		Topic: oddText(r, nul) + "t" + oddText(r), OrderingKey: oddText(r, nul), Payload: []byte(oddText(r, nul)),
		ID: oddText(r) + "i" + oddText(r), Source: strings.ReplaceAll(oddText(r), " ", ""), Type: oddText(r), Subject: oddText(r),
	}
	headers := map[string]string{}
	for range r.IntN(4) {
		headers[oddText(r)] = oddText(r)
	}
	for name, value := range headers {
		m.Header.Add(name, value)
	}
	// The order that every database keeps.
	slices.SortFunc(m.Header, func(a, b yekbar.HeaderField) int {
		return 2*(len(a.Name)-len(b.Name)) + strings.Compare(a.Name, b.Name)
	})
	var members []string
	for _, h := range m.Header {
		member, _ := json.Marshal(map[string]string{h.Name: string(h.Value)}) // can't fail
		members = append(members, string(member[1:len(member)-1]))
	}
	m.Time = time.Unix(r.Int64N(1e10), r.Int64N(3)*r.Int64N(5e8)).In(time.FixedZone("", (r.IntN(5)-2)*16200))
	return m, map[string]any{
		"id": m.ID, "source": m.Source, "type": m.Type, "subject": m.Subject, "ordered": r.IntN(2) == 0,
		"headers": json.RawMessage("{" + strings.Join(members, ",") + "}"),
		"time":    m.Time.Format([]string{time.RFC3339Nano, "2006-01-02T15:04:05.000000000-07:00"}[r.IntN(2)]),
	}
}

func TestSQLWritesTheRowsOfGo(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		w, seeds, nul := newSharedOutbox(t, d, d.DSN(t)), 1000, "\x00"
		if testing.Short() {
			seeds = 100
		}
		if d.Dialect == sqlstore.PostgreSQL {
			nul = "" // its text can't have one
		}
		for seed := range seeds {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			m, options := oddMessage(r, nul)
			text, err := json.Marshal(options)
			w.ok(err)
			if r.IntN(2) == 0 {
				w.exec(w.add, m.Topic, m.OrderingKey, string(m.Payload), string(onlyASCII(text)))
			} else {
				m.Payload = append(m.Payload, 0, 0xff)
				w.exec(w.addBytes, m.Topic, m.OrderingKey, m.Payload, string(text))
			}
			w.wantRowOf(m)
		}
		for _, size := range []int{1, 55, 56, 63, 64, 65, 119, 120, 5000} { // around the blocks of SHA-256
			key, payload := strings.Repeat("k", size), strings.Repeat("é", 100*size)
			w.exec(w.add, " ", key, payload, `{"id": "i", "delay_seconds": 0}`)
			w.wantRowOf(&yekbar.Message{ID: "i", Topic: " ", OrderingKey: key, Payload: []byte(payload)})
		}
	})
}

func TestSQLDefaultsAndDelays(t *testing.T) {
	t.Parallel()
	uuid7 := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		w := newSharedOutbox(t, d, d.DSN(t))
		w.exec(map[schema.Dialect]string{
			schema.PostgreSQL: "SET TIME ZONE 'Asia/Tehran'; SET search_path = ''; SET DateStyle = 'ISO, DMY'; SET standard_conforming_strings = off",
			schema.MariaDB:    "SET time_zone = '+03:30', sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES'",
			schema.SQLite:     "PRAGMA recursive_triggers = ON; PRAGMA reverse_unordered_selects = ON",
		}[w.dialect])
		wantNear := func(what, number string, base int, unit, delay time.Duration) {
			n, err := strconv.ParseInt(number, base, 64)
			w.ok(err)
			added, err := strconv.ParseInt(w.last(sqltext.Micros(w.dialect, "added_at")), 10, 64)
			w.ok(err)
			if got := time.Duration(n)*unit - time.Duration(added)*time.Microsecond; got.Round(time.Hour) != delay {
				t.Errorf("%s is %v after added_at, want %v", what, got, delay)
			}
		}
		seen := map[string]bool{}
		for _, options := range []any{nil, " { } ", `{"id": null, "source": null, "time": null, "headers": null, "delay_seconds": null, "ordered": 1}`} {
			w.exec(w.add, "t", nil, "", options)
			id := w.last("event_id")
			if !uuid7.MatchString(id) || seen[id[14:]] {
				t.Fatalf("the ID is %q, want a random UUID of version 7", id)
			}
			seen[id[14:]] = true
			wantNear("the time in the ID", id[:8]+id[9:13], 16, time.Millisecond, 0)
			w.wantRowOf(&yekbar.Message{ID: id, Topic: "t", Payload: []byte{}})
		}
		for _, seconds := range []string{"86400", "86400.25", "8.64e4"} {
			w.exec(w.add, "t", "k", "", `{"delay_seconds": `+seconds+`}`)
			wantNear("due_at", w.last(sqltext.Micros(w.dialect, "due_at")), 10, time.Microsecond, 24*time.Hour)
			if state := w.last("state"); state != "scheduled" {
				t.Errorf("a delayed message is %s", state)
			}
		}
	})
}

func TestSQLRefusesWrongArguments(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		w := newSharedOutbox(t, d, d.DSN(t))
		refused := func(want string, args ...any) {
			_, err := w.other.Exec(strings.Replace(w.add, "INSERT", "INSERT OR IGNORE", 1), args...)
			if said := fmt.Sprint(err); err == nil || !regexp.MustCompile(want).MatchString(said) || strings.Contains(said, "secret") {
				t.Errorf("%q: got %v, want an error with %q", args, err, want)
			}
		}
		refused("yekbar outbox: the topic is empty", "", "k", "secret", nil)
		refused("yekbar outbox: the topic is empty", nil, "k", "secret", nil)
		refused("yekbar outbox: the payload is NULL", "t", "k", nil, nil)
		for want, all := range map[string][]string{
			"must be a JSON object":     {`[]`, `"id"`, `1`, `null`},
			"(?i)json":                  {``, `{`, `{id: "a"}`, `{} {}`},
			"(?i)json|UTF-8":            {`{"id": "\ud83d"}`},
			"u0000|Unicode escape":      {`{"id": "a\u0000"}`, `{"type": "\\\u0000"}`},
			"unknown option.*, ordered": {`{"ID": "a"}`, `{"id ": "a"}`, `{"delay": null}`, `{"": 1}`, `{"` + strings.Repeat("é", 200) + `": 1}`},
		} {
			for _, options := range all {
				refused(want, "t", "k", "secret", options)
			}
		}
		for name, values := range map[string][]string{
			"id":            {`1`, `""`, `" \t\n\u0085\u00a0\u1680\u2003\u2029\u202f\u205f\u3000"`},
			"source":        {`true`, `"a b"`, `"a|b"`},
			"type":          {`["a"]`},
			"subject":       {`{}`},
			"headers":       {`"{}"`, `[]`, `[["a", "b"]]`, `{"a": 1, "b": "secret"}`, `{"a": null}`, `{"a": ["b"]}`},
			"delay_seconds": {`-1`, `"1"`, `true`, `1800000000`, `1e99`},
			"ordered":       {`"true"`, `"1"`, `2`},
			"time": {
				`1`, `""`, `"now"`, `"2030-01-31 12:00:00Z"`, `"2030-01-31T12:00:00"`, `"2030-02-29T12:00:00Z"`, `"2030-13-01T12:00:00Z"`,
				`"2030-01-00T12:00:00Z"`, `"2030-01-31T24:00:00Z"`, `"2030-01-31T12:00:60Z"`, `"2030-01-31T12:00:00.Z"`, `"2030-01-31t12:00:00z"`,
				`"2030-01-31T12:00:00+25:00"`, `"2030-01-31T12:00:00ZZ"`, `"2030-01-31T12:00:00Z\n"`,
			},
		} {
			for _, value := range values {
				refused("yekbar outbox: the option "+name+" ", "t", "k", "secret", `{"`+name+`": `+value+`}`)
			}
		}
		for _, key := range []string{"a\xff", "a\xed\xa0\x80"} {
			refused("(?i)UTF-?8|string value", "t", key, "secret", nil)
		}
		if s, err := whole.Backend(w.store).OutboxQueue().Stats(t.Context()); err != nil || s.Waiting+s.Scheduled > 0 {
			t.Errorf("the outbox has %+v, %v; want no message", s, err)
		}
	})
}
