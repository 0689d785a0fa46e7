package released

import (
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

var (
	makeIn  = flag.String("make", "", "write the databases and the statements of this release into the `folder`")
	useFrom = flag.String("use", "", "also use the databases that another release has made in the `folder`")
)

// TestMake makes the databases of a release. Without flags it makes them in a
// temporary folder and uses them, so that the next release will be able to make its
// own.
func TestMake(t *testing.T) {
	for d, open := range kinds {
		t.Run(string(d), func(t *testing.T) {
			t.Parallel()
			made := open(t)
			made.make(t)
			text := made.dump(t)
			for _, over := range stores[d] {
				p := open(t)
				p.exec(t, text)
				over(t, p)
				made.merge(&p.recorder)
			}
			empty := open(t)
			empty.exec(t, migration(t, d, 0, schema.Version))
			statements := empty.executable(t, made.statements)
			if len(statements) < 50 {
				t.Errorf("of the recorded statements only %d can be executed alone, want more", len(statements))
			}
			if *useFrom != "" {
				other, err := os.ReadFile(filepath.Join(*useFrom, string(d)+".sql"))
				if err != nil {
					t.Fatal(err)
				}
				for _, over := range stores[d] {
					p := open(t)
					p.exec(t, string(other))
					over(t, p)
				}
			}
			if *makeIn != "" {
				write(t, *makeIn, d, text, statements)
			}
		})
	}
}

func write(t testing.TB, dir string, d schema.Dialect, text string, statements []statement) {
	t.Helper()
	var lines strings.Builder
	e := json.NewEncoder(&lines)
	e.SetEscapeHTML(false)
	for _, s := range statements {
		if err := e.Encode(s); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{".sql": text, ".jsonl": lines.String()} {
		if err := os.WriteFile(filepath.Join(dir, string(d)+name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func migration(t testing.TB, d schema.Dialect, from, to int) string {
	t.Helper()
	text, err := schema.SQL(d, schema.Names{}, from, to)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// make fills the database, through each store that this kind of database has.
func (p *place) make(t testing.TB) {
	t.Helper()
	p.exec(t, migration(t, p.dialect, 0, schema.Version))
	db := p.guarded(t)

	// These come first, because their workers would delete the old statistics of the others.
	fillVersion13(t, sqlstore.New(db, p.store, sqlstore.Config{Links: true}), "sql")
	if p.dialect == schema.PostgreSQL {
		fillVersion13(t, pgxstore.New(p.pool(t), pgxstore.Config{Links: true}), "pgx")
	}

	store := sqlstore.New(db, p.store, sqlstore.Config{})
	fill(t, store, "sql")
	fillVersion6(t, sqlstore.New(db, p.store, sqlstore.Config{Links: true}), "sql")
	fillVersion9(t, store, "sql")
	if p.dialect == schema.PostgreSQL {
		fill(t, pgxstore.New(p.pool(t), pgxstore.Config{}), "pgx")
		fillVersion6(t, pgxstore.New(p.pool(t), pgxstore.Config{Links: true}), "pgx")
		fillVersion9(t, pgxstore.New(p.pool(t), pgxstore.Config{}), "pgx")
		p.claimFromSQL(t, "applied")
	}
	fillQueue(t, db, p.dialect)
	// This relay was killed: its leases are still there.
	if _, err := whole.Backend(store).OutboxQueue().Lease(t.Context(), "killed", nil, time.Second); err != nil {
		t.Fatal(err)
	}
}

var (
	someone = yekbar.Actor{Name: "ada", Reason: "the warehouse's list"}
	distant = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
	decades = 100 * 365 * 24 * time.Hour
)

// reasons has the reasons of dead messages.
var reasons = []string{
	yekbar.ReasonAttempts, yekbar.ReasonPermanent, yekbar.ReasonConflict, yekbar.ReasonIdentity,
	yekbar.ReasonUndecodable, yekbar.ReasonCrash, yekbar.ReasonBoundary, yekbar.ReasonBeyond,
}

// order returns a message of the filled databases.
func order(id, key string) *yekbar.Message {
	return &yekbar.Message{
		ID: id, Source: "/shop", Type: "order", Subject: "ü 'x' \\", Time: time.Date(2026, 12, 1, 9, 30, 0, 5000, time.UTC), Topic: "orders", OrderingKey: key,
		Header:  yekbar.Header{{Name: "trace", Value: []byte("a\x00\xff")}, {Name: "trace", Value: []byte("b")}},
		Payload: []byte(`{"id":"` + id + "\"}\x00\xff"),
	}
}

func identity(id string) string { return "/shop " + id }

// held returns a message for Hold.
func held(consumer, id, key string, state yekbar.State, reason string) *yekbar.HeldMessage {
	m := order(id, key)
	return &yekbar.HeldMessage{
		Consumer: consumer, MessageID: identity(id), State: state, Reason: reason, Message: *m, Fingerprint: m.Fingerprint(),
		Ordered: key != "", Attempts: 2, Errors: []string{"first\nerror", "it's the second"},
	}
}

// conflicting returns a message with a conflict, as workers hold it: under its
// coordinates in the broker.
func conflicting(consumer string) *yekbar.HeldMessage {
	h := held(consumer, "applied", "", yekbar.StateDead, yekbar.ReasonConflict)
	h.Message.Payload, h.Raw = []byte("another"), []byte("another")
	h.MessageID, h.Fingerprint = messageids.Held([]byte("ORDERS 7")), nil
	return h
}

// fill stores messages in every state, for the consumer with this name and for
// others whose names begin with it.
func fill[Tx any](t testing.TB, s yekbar.Store[Tx], consumer string) {
	t.Helper()
	ctx := t.Context()
	apply := func(consumer, id string) {
		t.Helper()
		c, err := yekbar.NewResultConsumer(consumer, s, func(_ context.Context, _ Tx, m *yekbar.Message) ([]byte, error) {
			return []byte("result of " + m.ID), nil
		}, yekbar.Config{})
		must.Succeed(t, err)
		r, err := c.Process(ctx, order(id, ""))
		must.Succeed(t, err)
		if r.Outcome != yekbar.Applied {
			t.Fatalf("message %q has the outcome %v, want applied", id, r.Outcome)
		}
	}

	apply(consumer+"-former", "renamed")
	backend := whole.Backend(s)
	must.Succeed(t, backend.Register(ctx, storage.Registration{Consumer: consumer, Subscription: "nats ORDERS/" + consumer, FormerNames: []string{consumer + "-former"}}))
	apply(consumer, "applied")
	apply(consumer, "forgotten")

	hold := func(h *yekbar.HeldMessage) {
		t.Helper()
		if ok, err := backend.Hold(ctx, h, storage.AnyVersion); err != nil || !ok {
			t.Fatalf("Hold of message %q returned %v and error %v, want true and none", h.MessageID, ok, err)
		}
	}
	hold(held(consumer, "parked", "", yekbar.StateParked, yekbar.ReasonDelayed))
	later := held(consumer, "parked-later", "", yekbar.StateParked, yekbar.ReasonDelayed)
	later.Delay = decades
	hold(later)
	hold(held(consumer, "key-1", "k", yekbar.StateParked, yekbar.ReasonDelayed))
	hold(held(consumer, "key-2", "k", yekbar.StateParked, yekbar.ReasonBehindKey))
	for _, reason := range reasons {
		h := held(consumer, reason, "", yekbar.StateDead, reason)
		switch reason {
		case yekbar.ReasonConflict:
			h = conflicting(consumer)
		case yekbar.ReasonIdentity, yekbar.ReasonUndecodable:
			h.Raw = []byte(reason + "\x00")
			h.MessageID, h.Fingerprint = messageids.Held([]byte("ORDERS "+reason)), nil
		}
		hold(h)
	}
	hold(held(consumer, "replayed", "", yekbar.StateDead, yekbar.ReasonPermanent))
	must.Succeed(t, backend.Replay(ctx, consumer, identity("replayed"), storage.AnyVersion, []byte("mended"), someone))
	hold(held(consumer, "discarded", "", yekbar.StateDead, yekbar.ReasonPermanent))
	must.Succeed(t, backend.Discard(ctx, consumer, identity("discarded"), storage.AnyVersion, someone))
	must.Succeed(t, backend.MakeDue(ctx, consumer, identity("parked"), storage.AnyVersion, someone))
	must.Succeed(t, backend.Forget(ctx, consumer, identity("forgotten"), someone))
	must.Succeed(t, backend.SetPaused(ctx, consumer+"-paused", true, someone))
	must.Succeed(t, backend.Record(ctx, yekbar.AuditEntry{By: someone, Action: "rewind", Consumer: consumer, Detail: []byte("7\x00")}))

	for _, text := range []string{"it's full", "still\nfull"} {
		_, err := backend.AddFailure(ctx, consumer, identity("failing"), text)
		must.Succeed(t, err)
	}
	_, err := backend.Start(ctx, consumer, identity("crashed"), time.Microsecond)
	must.Succeed(t, err)
	_, err = backend.Start(ctx, consumer, identity("running"), decades)
	must.Succeed(t, err)

	must.Succeed(t, backend.SavePositions(ctx, consumer, map[string]string{"ORDERS/0": "41", "ORDERS/1": "42"}))
	apply(consumer+"-pruned", "old")
	claim, err := backend.Claim(ctx, consumer+"-pruned", identity("old"))
	must.Succeed(t, err)
	// With a retention of 0 the watermark moves towards the present, twice as fast
	// as the clock.
	await.True(t, 30*time.Second, "a watermark behind the claim", func() bool {
		w, err := backend.Watermark(ctx, consumer+"-pruned", 0)
		must.Succeed(t, err)
		return w.Watermark.After(claim.At)
	})
	fillOutbox(t, s, consumer)
}

// sent has the messages of the filled outbox that a relay publishes at once, by key
// and in order. retried has those that follow when an operator retries the dead
// message "dead-1".
var (
	sent    = map[string][]string{"": {"due", "single"}, "k": {"first", "second", "third"}, "h": {"held-1", "held-2"}}
	retried = []string{"dead-1", "dead-2"}
)

func fillOutbox[Tx any](t testing.TB, s yekbar.Store[Tx], consumer string) {
	t.Helper()
	ctx := t.Context()
	box, err := outbox.New(s, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	letter := func(id, key string) *yekbar.Message {
		m := order(consumer+" "+id, "")
		m.Topic = consumer
		if key != "" {
			m.OrderingKey = consumer + " " + key
		}
		return m
	}
	err = s.InTx(ctx, func(ctx context.Context, tx Tx) error {
		return errors.Join(
			box.Add(ctx, tx, letter("kept", ""), letter("held-1", "h"), letter("held-2", "h"), letter("dead-1", "d"), letter("dead-2", "d"), letter("given-up", "")),
			box.Add(ctx, tx, letter("first", "k"), letter("second", "k"), letter("single", "")),
			box.AddOrdered(ctx, tx, letter("third", "k")),
			box.AddAt(ctx, tx, time.Now().Add(time.Second), letter("due", "")),
			box.AddAt(ctx, tx, distant, letter("later", "")),
		)
	})
	if err != nil {
		t.Fatal(err)
	}
	queue := whole.Backend(s).OutboxQueue()
	leases, err := queue.Lease(ctx, "relay of "+consumer, nil, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	page, err := queue.Next(ctx, leases.Lanes, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	rows, err := queue.Read(ctx, page.Rows)
	if err != nil {
		t.Fatal(err)
	}
	settled := map[string]outboxtable.Settled{
		"kept":     {Sent: true},
		"held-1":   {Hold: true, Next: time.Millisecond, Err: "refused"},
		"dead-1":   {Hold: true, Dead: true, Err: "too large"},
		"given-up": {Dead: true, Err: "no route"},
	}
	for _, row := range rows {
		id, ok := strings.CutPrefix(row.Message.ID, consumer+" ")
		if outcome, known := settled[id]; ok && known {
			outcome.Row = row
			if lost, err := queue.Settle(ctx, []outboxtable.Settled{outcome}, true); err != nil || lost > 0 {
				t.Fatalf("Settle of message %q returned %d lost rows and error %v, want 0 and none", id, lost, err)
			}
			delete(settled, id)
		}
	}
	if len(settled) > 0 {
		t.Fatalf("the outbox lacks the messages %v", settled)
	}
	if err := queue.Leave(ctx, "relay of "+consumer); err != nil {
		t.Fatal(err)
	}
}

// fillQueue stores three messages in the queue "jobs", of which one was delivered
// before. It also keeps one that was acknowledged.
func fillQueue(t testing.TB, db *sql.DB, d schema.Dialect) {
	t.Helper()
	ctx := t.Context()
	b, err := sqlbroker.New(db, d, sqlbroker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	var ms []*yekbar.Message
	for _, id := range []string{"done", "again", "job-1", "job-2"} {
		m := order(id, "k")
		m.Topic = "jobs"
		ms = append(ms, m)
	}
	if err := p.Publish(ctx, ms); err != nil {
		t.Fatal(err)
	}
	s, err := sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "jobs", Keep: decades})
	if err != nil {
		t.Fatal(err)
	}
	ds, err := s.Receive(ctx, 2)
	if err != nil || len(ds) != 2 {
		t.Fatalf("Receive returned %d deliveries and error %v", len(ds), err)
	}
	if err := errors.Join(ds[0].Ack(ctx), ds[1].Nack(ctx, 0), s.Close(ctx), p.Close(ctx)); err != nil {
		t.Fatal(err)
	}
}

// dump returns the migrations, and statements that insert all rows.
func (p *place) dump(t testing.TB) string {
	t.Helper()
	var b strings.Builder
	b.WriteString(migration(t, p.dialect, 0, schema.Version))
	for _, table := range schema.Tables() {
		if table == schema.SchemaVersion { // the migrations insert its row
			continue
		}
		name := schema.Names{}.Table(p.dialect, table)
		columns := p.columns(t, name)
		quoted := make([]string, len(columns))
		for i, c := range columns {
			quoted[i] = schema.Quote(p.dialect, c)
		}
		lines := p.rows(t, name, quoted)
		if len(lines) == 0 {
			continue
		}
		if slices.Contains([]string{schema.Installation, schema.OutboxLanes}, table) { // the migrations insert their rows
			fmt.Fprintf(&b, "\nDELETE FROM %s;\n", name)
		}
		fmt.Fprintf(&b, "\nINSERT INTO %s (%s) VALUES\n%s;\n", name, strings.Join(quoted, ", "), strings.Join(lines, ",\n"))
		if first := columns[0]; p.dialect == schema.PostgreSQL && (first == "position" || first == "id" && table == schema.AuditLog) {
			fmt.Fprintf(&b, "\nSELECT setval(pg_get_serial_sequence('%s', '%s'), max(%s)) FROM %s;\n", name, first, first, name)
		}
	}
	return b.String()
}

func (p *place) columns(t testing.TB, table string) []string {
	t.Helper()
	rows, err := p.db.QueryContext(t.Context(), "SELECT * FROM "+table+" LIMIT 0")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err := errors.Join(err, rows.Err()); err != nil {
		t.Fatal(err)
	}
	return columns
}

// rows returns the rows of a table in the form that VALUES needs.
func (p *place) rows(t testing.TB, table string, columns []string) (lines []string) {
	t.Helper()
	form := map[schema.Dialect]string{schema.PostgreSQL: "%s::text", schema.MariaDB: "%s", schema.SQLite: "quote(%s)"}[p.dialect]
	selected := make([]string, len(columns))
	for i, c := range columns {
		selected[i] = fmt.Sprintf(form, c)
	}
	rows, err := p.db.QueryContext(t.Context(), "SELECT "+strings.Join(selected, ", ")+" FROM "+table+" ORDER BY "+columns[0]+", "+columns[min(1, len(columns)-1)])
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		cells, targets := make([]sql.RawBytes, len(columns)), make([]any, len(columns))
		for i := range cells {
			targets[i] = &cells[i]
		}
		if err := rows.Scan(targets...); err != nil {
			t.Fatal(err)
		}
		texts := make([]string, len(columns))
		for i, cell := range cells {
			texts[i] = p.literal(cell)
		}
		lines = append(lines, "("+strings.Join(texts, ", ")+")")
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return lines
}

func (p *place) literal(cell []byte) string {
	s := string(cell)
	switch {
	case p.dialect == schema.SQLite:
		return s // the database's quote() has quoted it
	case cell == nil:
		return "NULL"
	case p.dialect == schema.MariaDB:
		if !utf8.Valid(cell) || strings.ContainsFunc(s, func(r rune) bool { return r < ' ' }) {
			return "x'" + hex.EncodeToString(cell) + "'"
		}
		s = strings.ReplaceAll(s, `\`, `\\`)
	}
	return "'" + strings.ReplaceAll(s, "'", "''") + "'"
}
