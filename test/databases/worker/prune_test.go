package worker_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/worker"
)

// fillClaims gives a new consumer some thousand claims. One in oneIn of them has expired.
func fillClaims(t testing.TB, s *sqlstore.Store, consumer string, thousands, oneIn int) {
	db, dialect, _ := whole.SQLOf(s).Database()
	exec := func(text string, args ...any) {
		must.Get(db.ExecContext(t.Context(), sqltext.Statement(dialect, schema.Names{}, text), args...))
	}
	ago := func(days int) any { return sqltext.Time(dialect, time.Now().AddDate(0, 0, -days)) }
	numbers := make([]string, 1000)
	for n := range numbers {
		numbers[n] = fmt.Sprintf("(%d)", n)
	}
	exec("CREATE TABLE numbers (n INTEGER PRIMARY KEY)")
	exec("INSERT INTO numbers (n) VALUES " + strings.Join(numbers, ", "))
	// The IDs are as long as a UUID, and the rows are not in their order.
	for _, made := range []struct {
		at    any
		which string
	}{{ago(3), "= 0"}, {ago(1), "> 0"}} {
		exec(fmt.Sprintf(`INSERT INTO {processed_messages} (consumer_name, message_id, state, processed_at)
SELECT '%s', CONCAT(1000 + b.n, '-0000-4000-8000-00000000000-', 1000 + a.n), 'applied', ?
FROM numbers a, numbers b WHERE a.n < %d AND a.n %% %d %s ORDER BY a.n`, consumer, thousands, oneIn, made.which), made.at)
	}
	exec("DROP TABLE numbers")
	if dialect == schema.PostgreSQL {
		exec("VACUUM ANALYZE {processed_messages}")
	}
	must.Get(whole.Backend(s).Watermark(t.Context(), consumer, 48*time.Hour))
	exec("UPDATE {consumers} SET watermark = ?, prunable_watermark = ? WHERE consumer_name = ?", ago(2), ago(2), consumer)
}

func TestOneTransactionPrunesThousandsOfClaims(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pgx", "mysql", "MySQL", "modernc"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, db := drivers.Named(t, name).Store(t, sqlstore.Config{})
			fillClaims(t, s, "old", 4, 2)
			deleted, more, err := whole.Backend(s).Prune(t.Context(), "old", 5000)
			_, dialect, _ := whole.SQLOf(s).Database()
			var left int
			must.Get(0, db.QueryRowContext(t.Context(), sqltext.Statement(dialect, schema.Names{}, "SELECT COUNT(*) FROM {processed_messages}")).Scan(&left))
			if deleted != 2000 || more || err != nil || left != 2000 {
				t.Errorf("Prune = %d, %v, %v, and %d claims are left; want 2000, false, nil, and 2000", deleted, more, err, left)
			}
		})
	}
}

// BenchmarkPruning deletes a million claims at the highest pace, while a worker makes new ones as
// fast as it can: in adaptive batches, with an empty handler and a broker in memory. "1-in-10"
// has only a tenth of them expired, the lowest share that fills a transaction.
//
// A run ends after 15 s, or shortly before the worker runs out of messages.
func BenchmarkPruning(b *testing.B) {
	eachDatabase(b, func(b *testing.B, s *sqlstore.Store, _ *sql.DB) {
		const backlog = 600_000
		runs := 0
		for _, oneIn := range []int{1, 10} {
			b.Run(fmt.Sprint("1-in-", oneIn), func(b *testing.B) {
				var deleted, applied, seconds float64
				for b.Loop() {
					runs++
					ctx, cancel := context.WithCancel(b.Context())
					p := &prune.Pruner{Store: whole.Backend(s), Consumer: fmt.Sprint("old-", runs), HeadStart: time.Hour, Advance: func(context.Context) (bool, error) { return true, nil }}
					fillClaims(b, s, p.Consumer, 1000, oneIn)
					w, stop := runWorker(b, s, fmt.Sprint("stock-", runs), sourceOf(b, backlog), worker.Config{Batch: worker.Adaptive})
					began := time.Now()
					go func() {
						defer cancel()
						for range time.Tick(50 * time.Millisecond) {
							if ctx.Err() != nil || time.Since(began) > 15*time.Second || w.Stats().Applied > backlog*3/4 {
								return
							}
						}
					}()
					if err := p.Pass(ctx); err != nil && ctx.Err() == nil {
						b.Fatal(err)
					}
					n := w.Stats().Applied
					deleted, applied, seconds = deleted+float64(p.Deleted()), applied+float64(n), seconds+time.Since(began).Seconds()
					cancel()
					stop()
					if n == backlog {
						b.Fatal("the worker has run out of messages; raise the backlog")
					}
				}
				b.ReportMetric(0, "ns/op") // mostly the time to fill the table
				b.ReportMetric(deleted/seconds, "deleted/s")
				b.ReportMetric(applied/seconds, "applied/s")
				b.ReportMetric(deleted/applied, "ratio")
			})
		}
	})
}
