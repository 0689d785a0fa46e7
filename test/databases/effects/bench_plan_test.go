package effects_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// BenchmarkPlan measures what Plan adds to a transaction. A handler inserts an order
// of 256 bytes. Another one also plans an effect of 256 bytes. For comparison, a third
// one inserts a second row instead, as a plan written by hand would. They take turns,
// so that all meet the same load of the machine. The ratios are to the first one.
//
// Eight clients handle the messages.
func BenchmarkPlan(b *testing.B) {
	eachStore(b, func(b *testing.B, s *site) {
		db := drivers.Named(b, s.Driver).Open(b, s.DSN, false)
		for _, table := range []string{"orders", "charges"} {
			if _, err := db.ExecContext(b.Context(), "CREATE TABLE "+table+" (payload TEXT NOT NULL)"); err != nil {
				b.Fatal(err)
			}
		}
		measurePlan(b, s.start(nil, effect.Config{}))
	})
}

// eachStore runs a benchmark with a new database of each store.
func eachStore(b *testing.B, run func(*testing.B, *site)) {
	for _, s := range []service{{Driver: "pgx", PGX: true}, {Driver: "pgx"}, {Driver: "mysql"}, {Driver: "modernc"}} {
		d, name := drivers.Named(b, s.Driver), "pgxstore"
		if !s.PGX {
			name = "sqlstore, " + d.Dialect.String()
		}
		b.Run(name, func(b *testing.B) { run(b, newSite(b, d, s)) })
	}
}

// A contestant handles messages, and notes how many it handled a second in each
// round.
type contestant struct {
	name   string
	handle func(context.Context, *yekbar.Message) error
	rates  []float64
}

// newContestant returns a consumer that calls the handlers one after the other.
func newContestant(b *testing.B, name string, store yekbar.Store[tx], handlers ...yekbar.Handler[tx]) *contestant {
	consumer, err := yekbar.NewConsumer(name, store, func(ctx context.Context, tx tx, m *yekbar.Message) error {
		for _, handle := range handlers {
			if err := handle(ctx, tx, m); err != nil {
				return err
			}
		}
		return nil
	}, yekbar.Config{})
	if err != nil {
		b.Fatal(err)
	}

	return &contestant{name: name, handle: func(ctx context.Context, m *yekbar.Message) error {
		_, err := consumer.Process(ctx, m)
		return err
	}}
}

func measurePlan(b *testing.B, p *process) {
	payload := strings.Repeat("x", 256)
	insert := func(table string) yekbar.Handler[tx] {
		text := "INSERT INTO " + table + " (payload) VALUES ('" + payload + "')"
		return func(ctx context.Context, tx tx, _ *yekbar.Message) error { return tx.exec(ctx, text) }
	}
	plan := func(ctx context.Context, tx tx, m *yekbar.Message) error {
		return p.charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID, Payload: []byte(payload)})
	}

	compete(b, 100,
		newContestant(b, "order", p.store, insert("orders")),
		newContestant(b, "order+plan", p.store, insert("orders"), plan),
		newContestant(b, "order+insert", p.store, insert("orders"), insert("charges")),
	)
}

// compete lets the contestants take turns, in which each client handles n messages. It reports
// their rates, and their ratios to the first contestant.
func compete(b *testing.B, n int, all ...*contestant) {
	var ids atomic.Int64
	for _, c := range all {
		c.turn(b, &ids, 10) // opens connections and prepares statements
	}
	for b.Loop() {
		for _, c := range all {
			c.rates = append(c.rates, c.turn(b, &ids, n))
		}
	}
	b.ReportMetric(0, "ns/op") // the time of a round says nothing
	for _, c := range all {
		ratios := make([]float64, len(c.rates))
		for i, rate := range c.rates {
			ratios[i] = rate / all[0].rates[i]
		}
		b.ReportMetric(median(c.rates), c.name+"/s")
		b.ReportMetric(median(ratios), c.name+"-ratio")
	}
}

// clients is how many messages a contestant handles at the same time.
const clients = 8

// turn handles n new messages with each client, and returns how many there
// were in a second.
func (c *contestant) turn(b *testing.B, ids *atomic.Int64, n int) float64 {
	begin := time.Now()
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for range n {
				m := &yekbar.Message{ID: strconv.FormatInt(ids.Add(1), 10)}
				if err := c.handle(b.Context(), m); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	if b.Failed() {
		b.FailNow()
	}
	return float64(n*clients) / time.Since(begin).Seconds()
}

func median(xs []float64) float64 {
	xs = slices.Sorted(slices.Values(xs))
	return xs[len(xs)/2]
}
