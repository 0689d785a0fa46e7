package cluster_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// BenchmarkClusters measures messages a second on each kind of cluster, beside one server.
// They take turns, round by round. All servers have durable commits.
//
// A turn lasts a second, and has 12 clients.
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
