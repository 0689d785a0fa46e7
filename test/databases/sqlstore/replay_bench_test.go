package sqlstore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// buryMany inserts n dead messages of the consumer "c", with their claims. Their IDs are
// not in the order of their positions.
func (o *operatorTest) buryMany(n int) {
	o.Helper()
	const rows = 1000
	for from := 0; from < n; from += rows {
		var claims, held []string
		for i := from; i < min(from+rows, n); i++ {
			id := fmt.Sprintf("%08x-order", uint32(i)*2654435761) //nolint:gosec // it wraps on purpose
			errors := sqlvalue.EncodeErrors([]string{"the first attempt failed", fmt.Sprintf("reserve the stock: there is no article %d", i)})
			claims = append(claims, fmt.Sprintf("('c', '%s', 'dead')", id))
			held = append(held, fmt.Sprintf("('c', '%s', 'dead', 'attempts', 2, '%s', 'orders', '', '%[1]s', '', '', '', '[]', %[3]s)", id, errors, o.year(2001)))
		}
		o.exec("INSERT INTO " + o.table(schema.ProcessedMessages) + " (consumer_name, message_id, state) VALUES " + strings.Join(claims, ", "))
		o.exec("INSERT INTO " + o.table(schema.HeldMessages) + " (consumer_name, message_id, state, reason, attempts, errors, topic, ordering_key," +
			" event_id, event_source, event_type, event_subject, headers, held_at) VALUES " + strings.Join(held, ", "))
	}
}

// BenchmarkBulkChanges reports how long each change of 10,000 messages takes, with its plan,
// and the progress of three such batches. The tables have no statistics.
func BenchmarkBulkChanges(b *testing.B) {
	const n = 10_000
	for _, name := range []string{"pgx", "mysql", "MySQL", "modernc"} {
		b.Run(name, func(b *testing.B) {
			ctx, spent := b.Context(), map[string]time.Duration{}
			for b.Loop() {
				s := newOperatorTest(b, drivers.Named(b, name))
				s.buryMany(3 * n)
				o, err := operate.New(s.store)
				if err != nil {
					b.Fatal(err)
				}
				all, batch := operate.Choice{Consumer: "c", All: true, Limit: n}, ""
				change := func(what string, plan func() (*operate.Plan[operate.Changes], error)) {
					began := time.Now()
					p, err := plan()
					if err != nil {
						b.Fatal(err)
					}
					r, err := p.Apply(ctx, yekbar.Actor{Name: "ada", Reason: "a benchmark"})
					if err != nil || r.Changed != n {
						b.Fatalf("%s changed %d messages: %v", what, r.Changed, err)
					}
					batch, spent[what] = r.Batch, time.Since(began)
				}
				progress := func(what string) {
					spent[what] = time.Hour
					for range 5 { // the fastest counts
						began := time.Now()
						if got, err := o.Batches(ctx, "", 3); err != nil || len(got) != 3 || got[2].Messages != n {
							b.Fatalf("the batches are %+v: %v", got, err)
						}
						spent[what] = min(spent[what], time.Since(began))
					}
				}
				for range 3 {
					change("replay", func() (*operate.Plan[operate.Changes], error) {
						return o.PlanReplay(ctx, all, operate.ReplayOptions{Pace: 100})
					})
				}
				progress("progress-waiting")
				s.exec("UPDATE " + s.table(schema.HeldMessages) + " SET consumer_name = 'aside' WHERE owner <> 'batch:" + batch + "'")
				progress("progress-one-waiting") // to it, the others look applied
				s.exec("UPDATE " + s.table(schema.HeldMessages) + " SET consumer_name = 'c' WHERE consumer_name = 'aside'")
				last := batch
				change("stop", func() (*operate.Plan[operate.Changes], error) { return o.PlanStop(ctx, last) })
				change("due", func() (*operate.Plan[operate.Changes], error) { return o.PlanDue(ctx, all) })
				change("discard", func() (*operate.Plan[operate.Changes], error) { return o.PlanDiscard(ctx, all) })
				change("restore", func() (*operate.Plan[operate.Changes], error) { return o.PlanRestore(ctx, all, "") })
				s.exec("DELETE FROM " + s.table(schema.HeldMessages) + " WHERE state = 'parked'") // as if they were applied
				progress("progress-after-stop")
			}
			for what, d := range spent {
				b.ReportMetric(float64(d.Microseconds())/1000, "ms/"+what)
			}
		})
	}
}
