package cluster_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/integration/servers"
)

// BenchmarkClusters measures messages a second on each kind of cluster, beside one server.
// They take turns, round by round. All servers have durable commits.
//
// These are medians of five rounds of a second, with 12 clients, and in brackets the ratios
// to one server. All servers ran on the machine of docs/benchmarks.md. So the table shows
// the extra work, but neither a network's delay nor the gain from more machines.
//
//	case                                 new messages  all change one row  duplicates
//	one PostgreSQL server                3,340         1,470               19,800
//	with an asynchronous standby         2,890 (0.79)  1,210 (0.82)        20,600 (1.03)
//	with a synchronous standby           2,360 (0.72)  970 (0.62)          3,190 (0.16)
//	two separate databases               3,520 (1.00)  2,190 (1.27)        18,100 (0.93)
//	one MariaDB server                   3,190         2,060               6,620
//	Galera, writes on one node of three  1,150 (0.34)  780 (0.38)          5,390 (0.81)
//	Galera, writes on all three          960 (0.35)    510 (0.30)          4,840 (0.70)
//
// A duplicate waits for a synchronous standby too, and so costs nearly as much as a new
// message.
func BenchmarkClusters(b *testing.B) {
	durable := servers.Options{Fsync: true}
	open := func(kind, url string) []*shop { return []*shop{openShop(b, kind, url, yekbar.Config{})} }
	single := func(kind string, s *servers.Server) []*shop {
		return []*shop{open(kind, s.NewDatabase(b))[0].createTables(b)}
	}
	postgres := single("pgxstore", servers.StartPostgreSQL(b, durable))
	nodes, _ := startGalera(b, durable).newShops(b)
	setups := []struct {
		name   string
		beside int // the index of the single server
		shops  []*shop
	}{
		{"PostgreSQL", 0, postgres},
		{"asynchronous standby", 0, open("pgxstore", startPair(b, durable, false).first)},
		{"synchronous standby", 0, open("pgxstore", startPair(b, durable, true).first)},
		{"two databases", 0, slices.Concat(postgres, single("pgxstore", servers.StartPostgreSQL(b, durable)))},
		{"MariaDB", 4, single("mysql", servers.StartMariaDB(b, durable))},
		{"Galera, one writer", 4, nodes[:1]},
		{"Galera, three writers", 4, nodes},
	}
	var duplicates atomic.Int64
	for kind, next := range map[string]func() *yekbar.Message{
		"new":        func() *yekbar.Message { return &yekbar.Message{ID: rand.Text()} },
		"one row":    func() *yekbar.Message { return &yekbar.Message{ID: rand.Text(), Payload: []byte("hot")} },
		"duplicates": func() *yekbar.Message { return &yekbar.Message{ID: fmt.Sprint(duplicates.Add(1) % 200)} },
	} {
		b.Run(kind, func(b *testing.B) {
			rates, ratios := make([][]float64, len(setups)), make([][]float64, len(setups))
			for round := 0; b.Loop(); round++ {
				for i, s := range setups {
					rates[i] = append(rates[i], rate(b, s.shops, next))
					ratios[i] = append(ratios[i], rates[i][round]/rates[s.beside][round])
				}
			}
			median := func(xs []float64) float64 { return slices.Sorted(slices.Values(xs))[len(xs)/2] }
			for i, s := range setups {
				b.Logf("%-22s %6.0f messages/s, ratio %.2f", s.name, median(rates[i]), median(ratios[i]))
			}
		})
	}
}

// rate divides the clients among the shops, and lets them process messages for a second.
func rate(b *testing.B, shops []*shop, next func() *yekbar.Message) float64 {
	var done atomic.Int64
	end := time.Now().Add(time.Second)
	together(b, slices.Repeat(shops, clients/len(shops)), func(s *shop) error {
		for {
			m := next()
			err := again(func() error { _, err := s.Process(b.Context(), m); return err })
			if err != nil || time.Now().After(end) {
				return err
			}
			done.Add(1)
		}
	})
	return float64(done.Load())
}
