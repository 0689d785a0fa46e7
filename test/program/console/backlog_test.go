package console_test

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

var (
	backlogRows   = flag.Int("backlog", 1_000_000, "how many messages BenchmarkBacklog fills in")
	backlogErrors = flag.Int("errors", 1, "how many errors each held message of BenchmarkBacklog has")
)

// A backlog is a store that an outage has filled. Its messages have payloads of 200 bytes.
type backlog struct {
	*filler
	op *operate.Operator
}

func newBacklog(t testing.TB, store *sqlstore.Store) backlog {
	f := &filler{TB: t, store: store, now: time.Now().Truncate(time.Second)}
	f.db, f.dialect, f.names = whole.SQLOf(store).Database()
	f.numbers()
	must.Succeed(f, whole.Backend(store).Register(t.Context(), storage.Registration{Consumer: "inventory", Subscription: "orders"}))
	op, err := operate.New(store)
	must.Succeed(f, err)
	return backlog{f, op}
}

func (b backlog) event(name string) []string {
	columns := b.filler.event(name)
	columns[len(columns)-1] = b.bytes(filledPayload()[:200])
	return columns
}

// hold inserts messages of "inventory". No two have the same error, but there are 23 causes.
func (b backlog) hold(n int, state yekbar.State, attempts int) {
	id, reason, due := fmt.Sprintf("CONCAT('/shop %s-%d-', 1000000 + i)", state, n), yekbar.ReasonAttempts, "NULL"
	if state == yekbar.StateParked {
		reason, due = yekbar.ReasonDelayed, b.ago(fmt.Sprintf("(%d - i) * 600.0 / %[1]d", n))
	}
	one := strings.NewReplacer(" q,", " "+b.text(`\"`)+",", " id,", " "+id+",").Replace(
		`'"yekbar: consumer ', q, 'inventory', q, ': message ', q, id, q, ': reserve the stock of order ', i, ': warehouse ', ` +
			`SUBSTR('abcdefghijklmnopqrstuvwxyz', 1 + i % 23, 3), ' has no article ', q, 'B-', i, q, ' (SQLSTATE 23503)"'`)
	b.insert(n, schema.HeldMessages, append(b.event(string(state)),
		"consumer_name", "'inventory'", "message_id", id, "state", "'"+string(state)+"'", "reason", "'"+reason+"'", "due_at", due,
		"attempts", fmt.Sprint(attempts), "errors", b.concat("'[', "+one+strings.Repeat(", ',', "+one, attempts-1)+", ']'"))...)
}

// add inserts messages that wait in the outbox.
func (b backlog) add(n int) {
	b.insert(n, schema.OutboxMessages, append(b.event("outgoing"), "lane", "n % 64", "state", "'waiting'", "errors", "'[]'")...)
}

// analyze does what the servers do by themselves.
func (b backlog) analyze() {
	b.exec(map[schema.Dialect]string{
		schema.PostgreSQL: "VACUUM ANALYZE",
		schema.MariaDB:    "ANALYZE TABLE {held_messages}, {outbox_messages}, {outbox_keys}",
		schema.SQLite:     "PRAGMA wal_checkpoint(TRUNCATE)",
	}[b.dialect])
}

// A reading is one of the reads that must not grow with a backlog.
type reading struct {
	name string
	read func()
}

func (b backlog) readings() []reading {
	ctx, counter := b.Context(), survey.NewCounter(whole.Backend(b.store), "inventory")
	return []reading{
		{"status", func() {
			_, err := b.op.Status(ctx, operate.StatusOptions{Outbox: true})
			must.Succeed(b, err)
		}},
		{"doctor", func() { doctor.Examine(ctx, doctor.Patient{Store: b.store}) }},
		{"worker", func() {
			_, err := counter.Count(ctx)
			must.Succeed(b, err)
		}},
		{"dead-list", func() {
			l, err := b.op.List(ctx, yekbar.StateDead, operate.ListFilter{Limit: 20})
			must.Succeed(b, err)
			if len(l.Messages) < 10 {
				b.Fatalf("dead list has %d messages, want at least 10", len(l.Messages))
			}
		}},
	}
}

// exactStatus reads all rows.
func (b backlog) exactStatus() reading {
	return reading{"--exact", func() {
		_, err := b.op.Status(b.Context(), operate.StatusOptions{Outbox: true, Exact: true})
		must.Succeed(b, err)
	}}
}

// BenchmarkBacklog times the operator's reads with a million messages that are dead, parked
// (behind ten dead ones), or in the outbox. Each takes turns with status --exact, and
// the ratio is that of their times. The aim for causes is 5 s. Choose a database and a case:
//
//	go test ./test/program/console -run '^$' -bench 'Backlog/PostgreSQL/dead' -benchtime 3x [-args -backlog 100000 -errors 10]
func BenchmarkBacklog(b *testing.B) {
	n := *backlogRows
	onLargeServers(b, func(b *testing.B, d drivers.Driver) {
		for _, kind := range []string{"dead", "parked", "outbox"} {
			b.Run(kind, func(b *testing.B) {
				store, _ := d.Store(b, sqlstore.Config{})
				l := newBacklog(b, store)
				switch kind {
				case "dead":
					l.hold(n, yekbar.StateDead, *backlogErrors)
				case "parked":
					l.hold(10, yekbar.StateDead, *backlogErrors)
					l.hold(n, yekbar.StateParked, *backlogErrors)
				case "outbox":
					l.hold(10, yekbar.StateDead, *backlogErrors)
					l.add(n)
				}
				l.analyze()
				causes := reading{"causes", func() {
					all, err := l.op.Causes(b.Context(), "")
					must.Succeed(l, err)
					if kind == "dead" && len(all.Causes) != 23 {
						l.Fatalf("%d causes, want 23", len(all.Causes))
					}
				}}
				l.time(b, append(l.readings(), causes))
			})
		}
	})
}

func (b backlog) time(bench *testing.B, all []reading) {
	all = append(all, b.exactStatus())
	took := make([]time.Duration, len(all))
	for bench.Loop() {
		for i, r := range all {
			begin := time.Now()
			r.read()
			took[i] += time.Since(begin)
		}
	}
	for i, r := range all {
		bench.Logf("%-10s %8.1f ms  ratio %.3f", r.name, took[i].Seconds()*1000/float64(bench.N), float64(took[i])/float64(took[len(all)-1]))
	}
}
