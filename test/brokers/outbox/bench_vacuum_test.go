package outbox

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var (
	vacuumRows   = flag.Int("rows", 200_000, "BenchmarkBlockedVacuum: rows in the outbox")
	vacuumRounds = flag.Int("rounds", 2, "BenchmarkBlockedVacuum: rounds")
	vacuumLive   = flag.Bool("live", false, "BenchmarkBlockedVacuum: add the rows after the relay has started")
)

// BenchmarkBlockedVacuum drains an outbox with 10,000 ordering keys into JetStream, in
// turns with and without an old transaction that keeps PostgreSQL from removing the sent
// rows. It reports the median ratio of the two rates.
//
// Rows that are added while the relay runs (-live) need more work. For those it looks for
// an earlier row of the key that was committed late, and PostgreSQL steps over the key's
// deleted rows.
func BenchmarkBlockedVacuum(b *testing.B) {
	nc, err := natsbroker.Connect(servers.StartNATS(b, servers.Options{}).URL())
	if err != nil {
		b.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		b.Fatal(err)
	}
	var ratios []float64
	for round := range *vacuumRounds {
		rates := map[bool]float64{}
		for _, blocked := range []bool{round%2 == 0, round%2 != 0} {
			rates[blocked] = drainRate(b, js, blocked)
		}
		ratios = append(ratios, rates[true]/rates[false])
		fmt.Printf("%d rows: %.0f a second, %.0f while vacuum is blocked: %.2f\n", *vacuumRows, rates[false], rates[true], ratios[round])
	}
	slices.Sort(ratios)
	b.ReportMetric((ratios[len(ratios)/2]+ratios[(len(ratios)-1)/2])/2, "ratio")
	b.ReportMetric(0, "ns/op")
}

// drainRate fills a new outbox, and returns how many of its rows a relay publishes in
// a second.
func drainRate(b *testing.B, js jetstream.JetStream, blocked bool) float64 {
	if _, err := js.CreateStream(b.Context(), jetstream.StreamConfig{Name: "orders", Subjects: []string{"orders"}}); err != nil {
		b.Fatal(err)
	}
	to, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
	if err != nil {
		b.Fatal(err)
	}
	db, url := openShop(b)
	if blocked {
		defer blockVacuum(b, url)()
	}
	p, n := &countingPublisher{Publisher: to}, *vacuumRows
	fill := func() { flood(b, db, n, "'key-' || (i % 10000)") }
	if !*vacuumLive {
		fill()
	}
	stop := run(b, db, p, outbox.RelayConfig{})
	if *vacuumLive {
		fill()
	}
	until(b, func() bool { return p.sent.Load() > 0 })
	begin, before := time.Now(), p.sent.Load()
	until(b, func() bool { return p.sent.Load() >= int64(n) })
	rate := float64(int64(n)-before) / time.Since(begin).Seconds()
	stop()
	// Otherwise autovacuum would work on this table during the next turn.
	if err := db.exec(b.Context(), "TRUNCATE yekbar.outbox_messages"); err != nil {
		b.Fatal(err)
	}
	if err := js.DeleteStream(b.Context(), "orders"); err != nil {
		b.Fatal(err)
	}
	return rate
}

type countingPublisher struct {
	*natsbroker.Publisher
	sent atomic.Int64
}

func (p *countingPublisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	err := p.Publisher.Publish(ctx, ms)
	if err == nil {
		p.sent.Add(int64(len(ms)))
	}
	return err
}
