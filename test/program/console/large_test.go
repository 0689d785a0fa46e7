package console_test

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var tenfold = flag.Bool("tenfold", false, "BenchmarkLargeTables fills ten times as many rows")

// largePages are addresses of pages, each with a text that shows that it has read its data.
var largePages = [][2]string{
	{"", "has no article"},
	{"failures", "has no article"},
	{"failures?state=parked", "has no article"},
	{"failures?state=discarded", "has no article"},
	{"message?id=held-60", "has no article"},
	{"message?id=held-6", "held-6"}, // a conflict
	{"message?id=held-4", "charge"}, // an effect
	{"message?id=applied-42", "inventory"},
	{"message?id=nothing", "nothing"},
	{"consumer?name=inventory", "host-10"},
	{"consumer?name=inventory&hours=24", "host-10"},
	{"effects", "held-"},
	{"effects?state=waiting", "held-"},
	{"outbox", "outgoing-"},
	{"outbox?state=waiting", "outgoing-"},
	{"outbox?state=waiting&topic=orders.3", "outgoing-"},
	{"outbox?state=waiting&key=customer-802", "customer-802"},
	{"audit", "applied-"},
	{"checks?wait=yes", "stands in for doctor"},
}

// openFresh gets a page from a new handler, which has no results to share. The checks are
// left out: they run once a minute, and no page waits for them longer than 200 ms.
func openFresh(t testing.TB, store any, page [2]string) {
	t.Helper()
	h, err := console.New(store, console.Config{
		ReadTimeout: patience,
		User: func(*http.Request) (console.User, bool) {
			return console.User{Name: "ada", View: true, SeeData: true, Act: true, ActOnUnclear: true}, true
		},
		Checks: func(context.Context) []console.Finding {
			return []console.Finding{{Check: "test", Level: "ok", Text: "it stands in for doctor"}}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/"+page[0], nil))
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), page[1]) {
		t.Errorf("the page %q has the status %d; want 200, and the text %q", page[0], w.Code, page[1])
	}
}

// BenchmarkLargeTables times each page with a million claims, 100,000 parked and 20,000
// dead messages. The aim is 300 ms. It starts servers whose caches hold these tables. To
// fill one takes about a minute:
//
//	go test ./test/program/console -run '^$' -bench LargeTables -benchtime 10x -timeout 0 [-args -tenfold]
//
// There are also 300,000 rows in the outbox, and the minutes of 50 workers for 48 hours.
// All dead messages belong to one consumer. Each read has a new handler, so no result is
// shared. The checks are left out: no page waits longer than 200 ms for them.
//
// The page of dead messages reads 20,000 last errors, each from its own block. With
// -tenfold, the page of the outbox sorts 150,000 scheduled messages.
func BenchmarkLargeTables(b *testing.B) {
	n := designSizes
	if *tenfold {
		n = tableSizes{n.claims * 10, n.held * 10, n.discarded * 10, n.audit * 10, n.outbox * 10, n.minutes}
	}
	onLargeServers(b, func(b *testing.B, d drivers.Driver) {
		store, db := d.Store(b, sqlstore.Config{})
		fillTables(b, store, n)
		for _, page := range largePages {
			b.Run("page="+page[0], func(b *testing.B) {
				for b.Loop() {
					openFresh(b, store, page)
				}
				b.ReportMetric(float64(b.Elapsed().Milliseconds())/float64(b.N), "ms/page")
			})
		}
		if d.Dialect == sqlstore.PostgreSQL {
			b.Run("claims", func(b *testing.B) {
				b.ReportMetric(float64(mostClaimsRead(b, store, db, largePages...)), "most-read/page")
			})
		}
	})
}

// onLargeServers runs a benchmark on each database. It starts servers with large caches.
func onLargeServers(b *testing.B, run func(*testing.B, drivers.Driver)) {
	settings := map[sqlstore.Dialect]map[string]string{
		sqlstore.PostgreSQL: {"shared_buffers": "1GB"},
		sqlstore.MariaDB:    {"innodb-buffer-pool-size": "2G", "loose-innodb-log-file-size": "512M", "loose-innodb-redo-log-capacity": "1G"},
	}
	for _, names := range [][2]string{{"PostgreSQL", "pgx"}, {"MariaDB", "mysql"}, {"MySQL", "MySQL"}, {"SQLite", "modernc"}} {
		b.Run(names[0], func(b *testing.B) {
			d := drivers.Named(b, names[1])
			if d.Start != nil {
				d = d.On(d.Start(b, servers.Options{Steady: true, Settings: settings[d.Dialect]}).NewDatabase)
			}
			run(b, d)
		})
	}
}

// PostgreSQL counts the claims that each page reads. A store that scans them is caught.
func TestNoPageScansTheClaims(t *testing.T) {
	t.Parallel()
	// The smallest consumer has a twentieth of the claims. In a table of half this size, PostgreSQL
	// prefers to read the range from the lowest to the highest key that a story asks for.
	const claims = 40_000
	store, db := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
	db.SetMaxOpenConns(1) // see rowsRead
	fillTables(t, store, tableSizes{claims: claims, held: 660, discarded: 20, audit: 20, outbox: 1000, minutes: 30})
	if n := mostClaimsRead(t, store, db, largePages...); n > claims/20 {
		t.Errorf("a page has read %d of %d claims", n, claims)
	}
	if n := mostClaimsRead(t, claimScanner{whole.Of(store)}, db, largePages[0]); n <= claims/20 {
		t.Errorf("a store that scans the claims has read only %d of %d", n, claims)
	}
}

// mostClaimsRead returns the most claims that one of the pages reads.
func mostClaimsRead(t testing.TB, store any, db *sql.DB, pages ...[2]string) (most int) {
	db.SetMaxOpenConns(1) // see rowsRead
	for _, page := range pages {
		before := drivers.Reads(t, schema.PostgreSQL, db, schema.ProcessedMessages)
		openFresh(t, store, page)
		if n := drivers.Reads(t, schema.PostgreSQL, db, schema.ProcessedMessages) - before; n > most {
			most = n
			t.Logf("the page %q reads %d claims", page[0], n)
		}
	}
	return most
}

// A claimScanner is a wrong store: for the list of consumers it reads the claims of one.
type claimScanner struct{ whole.Store[*sql.Tx] }

func (s claimScanner) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	if _, err := s.LastApplied(ctx, "consumer-1"); err != nil {
		return nil, fmt.Errorf("scan the claims: %w", err)
	}
	return s.Store.ListConsumers(ctx)
}
