package console_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// BenchmarkStory reads stories from a million claims of ten consumers, with 100,000 parked
// messages, and as many links, audit entries and rows in the outbox.
func BenchmarkStory(b *testing.B) {
	for _, name := range []string{"pgx", "mysql", "MySQL", "modernc"} {
		b.Run(name, func(b *testing.B) {
			store, _ := drivers.Named(b, name).Store(b, sqlstore.Config{Links: true})
			fillForStories(b, store)
			o, err := operate.New(store)
			linksMust(b, err)
			for _, c := range []struct {
				id    string
				steps int
			}{{"nothing", 0}, {"150000", 8}, {"small-1", 11}, {"wide-1", 200}} {
				b.Run(c.id, func(b *testing.B) {
					var times []time.Duration
					for b.Loop() {
						began := time.Now()
						story, err := o.Story(b.Context(), c.id, lookup.StoryOptions{})
						if times = append(times, time.Since(began)); err != nil || len(story.Steps) < c.steps {
							b.Fatalf("the story is %+v, want at least %d steps; error %v", story, c.steps, err)
						}
					}
					slices.Sort(times)
					b.ReportMetric(float64(times[len(times)/2].Microseconds())/1000, "median-ms")
					b.ReportMetric(float64(times[0].Microseconds())/1000, "least-ms")
				})
			}
		})
	}
}

func fillForStories(b *testing.B, store *sqlstore.Store) {
	db, d, names := whole.SQLOf(store).Database()
	// exec replaces {n} by the numbers from 100,000 to 199,999, and [a, b] by both in one text.
	exec := func(text string) {
		numbers := "(SELECT 100000 + a.i + 10 * b.i + 100 * c.i + 1000 * d.i + 10000 * e.i AS n FROM digits a, digits b, digits c, digits d, digits e) n"
		text = strings.NewReplacer("{n}", numbers, "[", "CONCAT(", "]", ")").Replace(text)
		_, err := db.ExecContext(b.Context(), sqltext.Statement(d, names, text))
		linksMust(b, err)
	}
	exec("CREATE TABLE digits (i INTEGER)")
	exec("INSERT INTO digits VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)")
	// Bare IDs and many scopes are the slow cases.
	for i, key := range []string{
		"['checkout ', n]", "['checkout ', n]", "['checkout ', n]", "['source-', n % 5, ' ', n]", "['topic-', n % 5, '|checkout ', n]",
		"['topic-', n % 5, '|', n]", "[n, '']", "[n, '']", "['tenant-', n % 100, '|checkout ', n]", "['user-', (n + 1) % 5000, '|POST:/orders ', n]",
	} {
		exec(fmt.Sprintf("INSERT INTO {processed_messages} (consumer_name, message_id, state) SELECT 'c%d', %s, 'applied' FROM {n} ORDER BY 2", i, key))
	}
	exec("UPDATE {processed_messages} SET state = 'parked' WHERE consumer_name = 'c0'")
	const message = "topic, ordering_key, event_id, event_source, event_type, event_subject, headers"
	values := "'orders', '', [n, ''], 'checkout', '', '', '" + strings.Repeat("x", 256) + "'"
	exec("INSERT INTO {held_messages} (consumer_name, message_id, state, reason, attempts, errors, due_at, " + message + ") " +
		"SELECT 'c0', ['checkout ', n], 'parked', 'delayed', 0, 'null', {now}, " + values + " FROM {n}")
	exec("INSERT INTO {outbox_messages} (lane, state, " + message + ") SELECT 0, 'waiting', " + values + " FROM {n}")
	exec("INSERT INTO {audit_log} (actor, reason, action, consumer_name, message_id) SELECT 'ada', '', 'due', 'c0', ['checkout ', n] FROM {n}")
	hash := map[string]string{"postgresql": "[n, '']::bytea"}[string(d)]
	if hash == "" {
		hash = "UNHEX([n, ''])"
	}
	exec("INSERT INTO {message_links} (id_hash, cause_hash, kind, name, message_id, cause_consumer, cause_id) SELECT " + hash + ", " + hash + ", 'message', '', '', '', '' FROM {n}")
	if d == "postgresql" {
		exec("ANALYZE")
	}

	box, err := outbox.New(store, outbox.Config{Source: "checkout"})
	linksMust(b, err)
	for name, n := range map[string]int{"small": 2, "wide": 300} {
		var ms []*yekbar.Message
		claims := []yekbar.Claim{{Consumer: "c9", MessageID: "zoe|POST:/orders " + name}}
		for i := range n {
			ms = append(ms, &yekbar.Message{Topic: "orders", ID: fmt.Sprint(name, "-", i)})
			for _, consumer := range []string{"c0", "c1", "c2", "c3"} {
				claims = append(claims, yekbar.Claim{Consumer: consumer, MessageID: "checkout " + ms[i].ID})
			}
		}
		_, err := store.Attempt(b.Context(), claims, func(ctx context.Context, tx *sql.Tx, _ []int) error {
			return box.Add(yekbar.WithCause(ctx, yekbar.Cause{Consumer: "c9", Message: ms[0], MessageID: claims[0].MessageID}), tx, ms...)
		})
		linksMust(b, err)
	}
}
