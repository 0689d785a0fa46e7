package nats

import (
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// BenchmarkWalletOrder has three replicas work off a backlog on a cluster of three servers. It
// measures from the first booking to the last. Run it with -benchtime 10000x.
func BenchmarkWalletOrder(b *testing.B) {
	cluster := startCluster(b)
	for _, way := range []struct {
		name   string
		config natsbroker.SourceConfig
	}{
		{"max_ack_pending=1", natsbroker.SourceConfig{MaxAckPending: 1}},
		{"single_active", natsbroker.SourceConfig{MaxAckPending: 1000, SingleActive: true}},
		{"shared", natsbroker.SourceConfig{MaxAckPending: 1000}},
	} {
		b.Run(way.name, func(b *testing.B) {
			way.config.AckWait = 30 * time.Second
			w := newWallet(b, cluster.subscribe(b, way.config))
			w.config.Work = 5 * time.Millisecond
			w.config.TrustsOrder = !way.config.SingleActive
			w.send(b.N, nil)

			w.startAll()
			w.awaitBooked(b.N)
			w.stopAll()
			w.checkBalances()

			micros := w.number("SELECT (1e6 * extract(epoch FROM max(at) - min(at)))::int FROM ledger")
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(1e6*float64(b.N)/float64(max(micros, 1)), "bookings/s")
			b.ReportMetric(float64(w.late()), "late")
		})
	}
}

// BenchmarkWalletTakeover ends the owner in the middle of a backlog, with the default lease. It
// reports the longest time between two bookings. Run it with -benchtime 3x.
func BenchmarkWalletTakeover(b *testing.B) {
	cluster := startCluster(b)
	for name, end := range map[string]func(*replica) error{
		"kill": (*replica).Kill,
		"stop": (*replica).Terminate,
	} {
		b.Run(name, func(b *testing.B) {
			longest := 0
			for b.Loop() {
				w := newWallet(b, cluster.subscribe(b, natsbroker.SourceConfig{AckWait: 30 * time.Second, MaxAckPending: 1000, SingleActive: true}))
				const backlog = 3000
				w.send(backlog, nil)
				w.startAll()
				w.awaitBooked(backlog / 2)

				owner := w.owner()
				must.Succeed(b, end(owner))
				w.start(slices.Index(w.replicas[:], owner))
				w.awaitBooked(backlog)
				w.finish()

				pause := w.number("SELECT (1e3 * extract(epoch FROM max(gap)))::int FROM (SELECT at - lag(at) OVER (ORDER BY at) AS gap FROM ledger) AS gaps")
				longest = max(longest, pause)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(longest), "ms-without-a-booking")
		})
	}
}
