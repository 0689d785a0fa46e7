package console_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// A site is a store with held messages of each kind, and a console that needs no browser.
type site struct {
	*testing.T
	store   storage.Backend
	add     func(*yekbar.Message) error // to the outbox
	handler http.Handler

	// These are zero for memstore.
	url    string // for the program
	db     *sql.DB
	driver drivers.Driver
}

// onDatabases runs a test in parallel on each kind of database. MySQL is a long test.
func onDatabases(t *testing.T, run func(*testing.T, drivers.Driver)) {
	drivers.These(t, []string{"modernc", "pgx", "mysql", "MySQL"}, run)
}

// newSite returns a site with new tables.
func newSite(t *testing.T, d drivers.Driver) *site {
	s := &site{T: t, driver: d, url: "sqlite:" + filepath.Join(t.TempDir(), "shop.db")}
	if d.URL != nil {
		s.url = d.URL(t)
	}
	store := s.connect(s.url)
	must.Succeed(s, store.Migrate(t.Context()))
	s.store = whole.Backend(store)
	s.add = outboxAdder[*sql.Tx](s, store)
	s.seed()
	s.serve(store)
	return s
}

func newMemorySite(t *testing.T) *site {
	store := memtest.New()
	s := &site{T: t, store: store}
	s.add = outboxAdder[*memstore.Tx](s, store)
	s.seed()
	s.serve(store)
	return s
}

// connect replaces s.db, and returns a store over it.
func (s *site) connect(url string) *sqlstore.Store {
	switch s.driver.Dialect {
	case sqlstore.MariaDB:
		url = drivers.MariaDSN(s, url)
	case sqlstore.SQLite:
		url = "file:" + strings.TrimPrefix(url, "sqlite:") + "?_pragma=foreign_keys(1)&_pragma=busy_timeout(5000)&_pragma=synchronous(0)"
	}
	s.db = s.driver.Open(s, url, true)
	return sqlstore.New(s.db, s.driver.Dialect, sqlstore.Config{})
}

// withPgxstore has the console use pgxstore.
func (s *site) withPgxstore() *site {
	pool, err := pgxstore.Open(s.Context(), s.url)
	must.Succeed(s, err)
	s.Cleanup(pool.Close)
	s.serve(pgxstore.New(pool, pgxstore.Config{}))
	return s
}

func outboxAdder[Tx any](s *site, store yekbar.Store[Tx]) func(*yekbar.Message) error {
	box, err := outbox.New(store, outbox.Config{})
	must.Succeed(s, err)
	return func(m *yekbar.Message) error {
		return store.InTx(s.Context(), func(ctx context.Context, tx Tx) error { return box.Add(ctx, tx, m) })
	}
}

// serve replaces the console, and so forgets its shared results.
func (s *site) serve(store any) {
	var err error
	s.handler, err = console.New(store, console.Config{
		Logger: slog.New(slog.DiscardHandler), ReadTimeout: patience,
		User: func(*http.Request) (console.User, bool) {
			return console.User{Name: "ada", View: true, SeeData: true, Act: true, ActOnUnclear: true}, true
		},
	})
	must.Succeed(s, err)
}

func (s *site) seed() {
	must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "inventory", Subscription: "orders"}))
	must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "charge", Subscription: effect.Subscription}))
	for i := range 14 {
		s.hold("inventory", fmt.Sprint("sku-", i), yekbar.ReasonAttempts, fmt.Sprintf("no article %d", i))
	}
	for i := range 3 { // the first error contains the one above
		s.hold("inventory", fmt.Sprint("old-", i), yekbar.ReasonAttempts, fmt.Sprintf("no article %d in the archive", i))
		s.hold("inventory", fmt.Sprint("bad-", i), yekbar.ReasonPermanent, "units are negative")
		s.hold("inventory", fmt.Sprint("late-", i), yekbar.ReasonDelayed, "the price service is away")
	}
	s.hold("inventory", "late-other", yekbar.ReasonDelayed, "the shelf is locked")
	s.hold("inventory", "half", yekbar.ReasonBoundary, "the handler has committed")
	for i := range 4 {
		id := fmt.Sprint("call-", i)
		s.hold("charge", id, yekbar.ReasonPlanned, "")
		_, _, err := s.store.BeginCall(s.Context(), "charge", id, storage.AnyVersion, 0)
		must.Succeed(s, err)
		s.hold("charge", id, yekbar.ReasonUnknown, "connection reset by peer")
	}
	s.undeliverable("no such queue", yekbar.Message{ID: "out-1", Topic: "mail"}, yekbar.Message{ID: "out-2", Topic: "mail"},
		yekbar.Message{ID: "out-3", Topic: "mail"}, yekbar.Message{ID: "out-4", Topic: "mail"}, yekbar.Message{ID: "out-5", Topic: "invoices"})
}

func (s *site) hold(consumer, id, reason, failure string) {
	m := yekbar.Message{ID: id, Topic: "orders", Payload: []byte(`{"units": -1}`)}
	m.Header.Add("Idempotency-Key", "key-of-"+id)
	h := &yekbar.HeldMessage{Consumer: consumer, MessageID: id, Message: m, Fingerprint: m.Fingerprint(), State: yekbar.StateDead, Reason: reason}
	if failure != "" {
		h.Attempts, h.Errors = 1, []string{failure}
	}
	if reason == yekbar.ReasonDelayed || reason == yekbar.ReasonPlanned {
		h.State, h.Delay = yekbar.StateParked, time.Hour
	}
	_, err := s.store.Hold(s.Context(), h, storage.AnyVersion)
	must.Succeed(s, err)
}

// undeliverable adds messages to the outbox that a relay has given up.
func (s *site) undeliverable(failure string, messages ...yekbar.Message) {
	for _, m := range messages {
		m.Time, m.Payload = time.Unix(1e9, 0), []byte("{}")
		must.Succeed(s, s.add(&m))
	}
	q := s.store.OutboxQueue()
	leases, err := q.Lease(s.Context(), "relay", nil, time.Minute)
	must.Succeed(s, err)
	var all []outboxtable.Settled
	for r, err := range q.Rows(s.Context(), outboxtable.Filter{State: outboxtable.Waiting}) {
		must.Succeed(s, err)
		r.Lane = leases.Lanes[outboxtable.LaneOf(&r.Message)]
		all = append(all, outboxtable.Settled{Row: r, Dead: true, Err: failure})
	}
	_, err = q.Settle(s.Context(), all, false)
	must.Succeed(s, err)
	must.Succeed(s, q.Leave(s.Context(), "relay"))
}

// An answer is a page of the console.
type answer struct {
	status        int
	address, html string
}

func (a answer) text() string { return webform.Text(a.html) }

// ask follows a redirect.
func (s *site) ask(method string, f webform.Form) answer {
	r, w := httptest.NewRequestWithContext(s.Context(), method, "/"+strings.TrimPrefix(f.Target, "./"), strings.NewReader(f.Fields.Encode())), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	s.handler.ServeHTTP(w, r)
	if w.Code == http.StatusSeeOther {
		return s.get(w.Header().Get("Location"))
	}
	return answer{w.Code, f.Target, w.Body.String()}
}

func (s *site) get(address string) answer {
	return s.ask(http.MethodGet, webform.Form{Target: address})
}

// submit sends the form of a page that offers an action. pairs are names and values of its fields.
func (s *site) submit(page answer, action string, pairs ...string) answer {
	s.Helper()
	f, ok := webform.Offering(page.html, action, append([]string{"reason", "TEXT"}, pairs...)...) // as in the printed commands
	if !ok {
		s.Fatalf("%s doesn't offer %s: %s", page.address, action, page.text())
	}
	a := s.ask(http.MethodPost, f)
	if a.status != http.StatusOK {
		s.Fatalf("%s on %s: status %d: %s", action, page.address, a.status, a.text())
	}
	return a
}

// crawl returns the pages to which links lead from some addresses. Of those that differ
// only in a message's ID, it follows the links to the first two.
func (s *site) crawl(from ...string) (all []answer) {
	seen := map[string]int{}
	for next := from; len(next) > 0; next = next[1:] {
		address := next[0]
		if seen[address]++; seen[address] > 1 || strings.Contains(address, "theme=") || strings.Contains(address, "lang=") {
			continue
		}
		if kind, _, ok := strings.Cut(address, "-"); ok && strings.HasPrefix(kind, "./message?") {
			if seen[kind]++; seen[kind] > 2 {
				continue
			}
		}
		all = append(all, s.get(address))
		next = append(next, webform.Links(all[len(all)-1].html)...)
	}
	return all
}
