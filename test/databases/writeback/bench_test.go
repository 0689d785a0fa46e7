package writeback_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// ../BENCHMARKS.md has the commands and the figures.

func benchOnServers(b *testing.B, run func(b *testing.B, s *site)) {
	b.Run(pgxstoreName, func(b *testing.B) {
		run(b, newSite(b, target{Driver: pgxstoreName, DSN: servers.PostgreSQL(b)}))
	})
	for _, name := range []string{"mysql", "MySQL"} {
		b.Run(name, func(b *testing.B) {
			run(b, newSite(b, target{Driver: name, DSN: drivers.Named(b, name).DSN(b)}))
		})
	}
}

const (
	readOwn   = "SELECT units FROM goods WHERE id = $1 % 5000"
	updateOwn = "UPDATE goods SET units = units - 1 WHERE id = $1 % 5000"
	readHot   = "SELECT units FROM goods WHERE id = 1"
	updateHot = "UPDATE goods SET units = units - 1 WHERE id = 1"
	lockOther = "SELECT id FROM wallets WHERE id = $1 % 5000 FOR UPDATE"
)

// handlerKinds has the handlers of BenchmarkKindsOfHandlers. Beside some, another program changes the row 1.
var handlerKinds = []struct {
	name     string
	steps    []string
	beside   bool
	handlers int // 0: 16
}{
	{name: "only writes", steps: []string{updateOwn}},
	{name: "writes back", steps: []string{readOwn, updateOwn}},
	{name: "writes back a hot row", steps: []string{readHot, updateHot}},
	{name: "locks a hot row", steps: []string{readHot + " FOR UPDATE", updateHot}},
	{name: "writes back beside a program", steps: []string{readHot, updateHot}, beside: true},
	{name: "locks beside a program", steps: []string{readHot + " FOR UPDATE", updateHot}, beside: true},
	{name: "writes back one in 50 beside a program", steps: inOneOf50("goods", ""), beside: true},
	{name: "locks one in 50 beside a program", steps: inOneOf50("goods", " FOR UPDATE"), beside: true},
	{name: "transfers both ways", steps: transfer},
	{name: "transfers with one handler", steps: transfer, handlers: 1},
	{name: "looks by key before an INSERT", steps: []string{"SELECT 1 FROM wallets WHERE id = $1 + 5000", "INSERT INTO wallets VALUES ($1 + 5000)"}},
	{name: "sums a wallet before an INSERT", steps: []string{"SELECT count(*) FROM bookings WHERE wallet = $1 * 97 % 5000", "INSERT INTO bookings VALUES ($1 * 97 % 5000)"}},
	{name: "sums with increasing keys", steps: []string{"SELECT count(*) FROM bookings WHERE wallet = $1 + 5000", "INSERT INTO bookings VALUES ($1 + 5000)"}},
	{name: "locks and sums", steps: []string{lockOther, "SELECT count(*) FROM bookings WHERE wallet = $1 % 5000", "INSERT INTO bookings VALUES ($1 % 5000)"}},
	{name: "reads many rows", steps: []string{"SELECT units FROM goods WHERE id < 100", "UPDATE goods SET units = 0 WHERE id = $1 % 100"}},
	{name: "sums many rows before an UPDATE", steps: []string{"SELECT count(*) FROM goods WHERE id < 100", "UPDATE goods SET units = 0 WHERE id = $1 % 100"}},
	{name: "locks and reads a hot row", steps: []string{lockOther, readHot, updateHot}},
	{name: "locks and reads many rows", steps: []string{lockOther, "SELECT units FROM goods WHERE id < 100", "UPDATE goods SET units = 0 WHERE id = $1 % 100"}},
	{name: "updates and reads a hot row", steps: []string{"UPDATE wallets SET id = id WHERE id = $1 % 5000", readHot, "UPDATE goods SET units = 0 WHERE id = 2 + $1 % 4000"}},
	{name: "reads a hot row in a view", steps: []string{"SELECT units FROM shelf WHERE id = 1", updateHot}},
	{name: "reads a view beside a program", steps: []string{"SELECT units FROM shelf WHERE id = 1", updateHot}, beside: true},
	{name: "reads a view one in 50 beside a program", steps: inOneOf50("shelf", ""), beside: true},
}

var transfer = []string{"UPDATE goods SET units = units - 1 WHERE id = 1 + $1 % 2", "UPDATE goods SET units = units + 1 WHERE id = 2 - $1 % 2"}

// inOneOf50 returns the steps of a handler that has the row 1 for one message in 50.
func inOneOf50(table, clause string) []string {
	const where = " WHERE id = 1 + $1 % 50 * 97"
	return []string{"SELECT units FROM " + table + where + clause, "UPDATE goods SET units = units - 1" + where}
}

// BenchmarkKindsOfHandlers reports how many messages a second each kind of handler applies.
func BenchmarkKindsOfHandlers(b *testing.B) {
	benchOnServers(b, func(b *testing.B, s *site) {
		rows := make([]string, 5000)
		for i := range rows {
			rows[i] = fmt.Sprint("(", i, ")")
		}
		s.exec(
			"CREATE TABLE wallets (id INT PRIMARY KEY)",
			"CREATE TABLE goods (id INT PRIMARY KEY, units INT NOT NULL, views INT NOT NULL)",
			"CREATE TABLE bookings (wallet INT NOT NULL)",
			"CREATE INDEX by_wallet ON bookings (wallet)",
			"CREATE VIEW shelf AS SELECT * FROM goods",
			"INSERT INTO wallets VALUES "+strings.Join(rows, ", "),
			"INSERT INTO goods SELECT id, 0, 0 FROM wallets",
			"INSERT INTO bookings SELECT w.id FROM wallets w, wallets ten WHERE ten.id < 10",
			s.inDialect("ANALYZE", "ANALYZE TABLE wallets, goods, bookings", ""),
		)

		for _, kind := range handlerKinds {
			b.Run(kind.name, func(b *testing.B) {
				s.exec("DELETE FROM wallets WHERE id >= 5000")
				measure := func() { s.measureRate(b, script(kind.steps...), cmp.Or(kind.handlers, 16)) }
				if kind.beside {
					s.besideProgram("UPDATE goods SET views = views + 1 WHERE id = 1", measure)
				} else {
					measure()
				}
			})
		}
	})
}

// measureRate lets handlers apply new messages during each of the benchmark's N seconds.
func (s *site) measureRate(b *testing.B, h handler, handlers int) {
	consumer := s.consumer(h)
	ctx, stop := context.WithTimeout(b.Context(), time.Duration(b.N)*time.Second)
	defer stop()

	var (
		all             sync.WaitGroup
		serial, applied atomic.Int64
	)
	for range handlers {
		all.Go(func() {
			for ctx.Err() == nil {
				m := &yekbar.Message{ID: fmt.Sprint("m-", serial.Add(1))}
				if _, err := consumer.Process(ctx, m); err == nil {
					applied.Add(1)
				}
			}
		})
	}
	all.Wait()
	b.ReportMetric(float64(applied.Load())/float64(b.N), "messages/s")
}

// BenchmarkFirstMessage reports the time of a consumer's first message, which asks the catalog for
// two views, a table and a function, without and with 10,000 other tables and functions.
func BenchmarkFirstMessage(b *testing.B) {
	benchOnServers(b, func(b *testing.B, s *site) {
		function := "CREATE FUNCTION f%d() RETURNS INT DETERMINISTIC RETURN (SELECT count(*) FROM t%[1]d)"
		if s.dialect == sqlstore.PostgreSQL {
			function = "CREATE FUNCTION f%d() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM t%[1]d'"
		}
		s.exec("CREATE VIEW shelf AS SELECT * FROM stock", "CREATE VIEW offer AS SELECT * FROM shelf")

		made := 0
		for _, objects := range []int{1, 10_000} {
			for ; made < objects; made++ {
				s.exec(fmt.Sprintf("CREATE TABLE t%d (id INT PRIMARY KEY)", made), fmt.Sprintf(function, made))
			}

			b.Run(fmt.Sprint(objects), func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					consumer := s.consumer(script("SELECT f0()", "SELECT units FROM offer", save))
					must.Get(0, consumer.Check(b.Context()))
					b.StartTimer()

					must.Get(consumer.Process(b.Context(), messages(1)[0]))
				}
			})
		}
	})
}
