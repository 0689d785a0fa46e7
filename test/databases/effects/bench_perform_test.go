package effects_test

import (
	"context"
	"flag"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

var callsPerRound = flag.Int("calls", 60*concurrency, "how many calls a round of BenchmarkPerform measures")

// warmUp is how many calls of a round come before those that are measured. They open the
// connections and prepare the statements.
const warmUp = 10 * concurrency

// BenchmarkPerform measures how many planned effects a worker performs in a second, with
// 16 calls at a time and 16 connections. The destination is an HTTP server. It answers at
// once, or after the time of a real one. Then "of-limit" compares with 16 calls per 50 ms.
//
// beside.sh runs it in turns with an earlier commit, so this package must compile there.
//
// An effect keeps its place until its last COMMIT. Giving it up after the call would be
// faster, but a crash would leave more calls unclear.
func BenchmarkPerform(b *testing.B) {
	for _, c := range []struct {
		name           string
		database, call time.Duration
	}{{"loopback", 0, 0}, {"database-1ms", time.Millisecond, 0}, {"call-50ms", 0, 50 * time.Millisecond}} {
		b.Run(c.name, func(b *testing.B) {
			eachStore(b, func(b *testing.B, s *site) { measurePerform(b, s, c.database, c.call) })
		})
	}
}

func measurePerform(b *testing.B, s *site, database, call time.Duration) {
	planner := s.start(nil, effect.Config{})
	if database > 0 {
		if s.Driver != "pgx" {
			b.Skip("only PostgreSQL is measured across a network")
		}
		p := proxy.Start(b, s.DSN)
		p.SetLatency(database)
		s.DSN = p.URL()
	}
	m := &meter{call: call}
	server := httptest.NewServer(m)
	defer server.Close()
	s.Bank, s.Connections, s.trips = server.URL, concurrency, &m.trips
	performer := s.start(nil, effect.Config{})

	var rates, roundTrips []float64
	for b.Loop() {
		n := warmUp + *callsPerRound + 2*concurrency // the worker is busy until the last measured call
		planner.planMany(n)
		m.calls.Store(0)
		performer.performMany(n, concurrency)
		if calls := m.calls.Load(); calls != int64(n) {
			b.Fatalf("%d effects made %d calls", n, calls)
		}
		first, last, measured := m.first.Load(), m.last.Load(), float64(*callsPerRound)
		rates = append(rates, measured/last.at.Sub(first.at).Seconds())
		roundTrips = append(roundTrips, float64(last.trips-first.trips)/measured)
	}
	b.ReportMetric(0, "ns/op") // the time of a round says nothing
	b.ReportMetric(median(rates), "effects/s")
	if s.PGX {
		b.ReportMetric(median(roundTrips), "trips/effect")
	}
	if call > 0 {
		b.ReportMetric(median(rates)*call.Seconds()/concurrency, "of-limit")
	}
}

// A meter is a destination that takes a reading before and after the measured calls.
type meter struct {
	call        time.Duration // until it answers
	trips       trips.Counter
	calls       atomic.Int64
	first, last atomic.Pointer[reading]
}

type reading struct {
	at    time.Time
	trips int64
}

func (m *meter) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	switch int(m.calls.Add(1)) {
	case warmUp:
		m.first.Store(&reading{time.Now(), m.trips.Count()})
	case warmUp + *callsPerRound:
		m.last.Store(&reading{time.Now(), m.trips.Count()})
	}
	<-time.After(m.call)
	_, _ = w.Write([]byte("charged"))
}

// planMany plans n effects in one transaction.
func (p *process) planMany(n int) {
	p.Helper()
	err := p.inTx(func(ctx context.Context, tx tx) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = p.charges.Plan(ctx, tx, &yekbar.Message{Payload: []byte("12.50")})
		}
		return err
	})
	if err != nil {
		p.Fatal(err)
	}
}

// performMany runs a worker until it has applied n effects.
func (p *process) performMany(n, atOnce int) {
	p.Helper()
	w, err := newWorker(p.charges, atOnce)
	if err != nil {
		p.Fatal(err)
	}
	ctx, stop := context.WithCancel(p.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			p.Error(err)
		}
	}()
	await.True(p, patience, "all effects are performed", func() bool { return w.Stats().Applied == int64(n) })
}
