package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// newDatabase returns a new database with the service's table.
func newDatabase(t testing.TB) *pgxpool.Pool {
	if os.Getenv("YEKBAR_TEST_POSTGRES") == "" && os.Getenv("YEKBAR_REQUIRE_SERVICES") == "" {
		t.Skip("NOT TESTED: set YEKBAR_TEST_POSTGRES to the URL of a server")
	}
	pool, err := pgxstore.Open(t.Context(), yekbartest.Database(t, "pgx", os.Getenv("YEKBAR_TEST_POSTGRES")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)

	if _, err := pool.Exec(t.Context(), schema); err != nil {
		t.Fatal(err)
	}
	return pool
}

// newEvent returns a station's message. Its ID is the station's counter.
func newEvent(kind, session string, wh, counter int, at time.Time) *yekbar.Message {
	return &yekbar.Message{
		Topic: "charging.events", ID: strconv.Itoa(counter), Type: kind, OrderingKey: session,
		Payload: fmt.Appendf(nil, `{"session": %q, "counter": %d, "at": %d, "card": "4242", "wh": %d}`, session, counter, at.Unix(), wh),
	}
}

// A carPark is the running service, with one station and a payment provider.
type carPark struct {
	t        *testing.T
	pool     *pgxpool.Pool
	store    *pgxstore.Store
	broker   *membroker.Broker
	provider *provider
	app      *service.Service[pgx.Tx]

	counter int       // the station's
	clock   time.Time // the station's
}

func newCarPark(t *testing.T) *carPark {
	t.Parallel()
	p := &carPark{
		t:        t,
		pool:     newDatabase(t),
		broker:   membroker.New(membroker.Config{Capabilities: membroker.Typical()}),
		provider: &provider{charges: map[string]charge{}},
		clock:    time.Now(),
	}
	p.store = pgxstore.New(p.pool, pgxstore.Config{Links: true})
	if err := p.store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	payments := httptest.NewServer(p.provider)
	t.Cleanup(payments.Close)

	p.app = service.New(p.store)
	addBilling(p.app, p.broker.Source("charging.events"), p.broker.Publisher(), payments.URL)

	ended := make(chan error, 1)
	go func() { ended <- p.app.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return p
}

// send publishes the station's next event.
func (p *carPark) send(kind, session string, wh int) {
	p.t.Helper()
	p.counter++
	if err := p.broker.Publisher().Publish(p.t.Context(), []*yekbar.Message{newEvent(kind, session, wh, p.counter, p.clock)}); err != nil {
		p.t.Fatal(err)
	}
}

// advance lets time pass, for the service and for the station.
func (p *carPark) advance(d time.Duration) {
	p.t.Helper()
	yekbartest.Advance(p.t, d, p.app)
	p.clock = p.clock.Add(d)
}

// setPaused does what yekbar pause and yekbar resume do.
func (p *carPark) setPaused(paused bool) {
	p.t.Helper()
	if err := p.store.SetPaused(p.t.Context(), "billing", paused, yekbar.Actor{Name: "ada", Reason: "maintenance"}); err != nil {
		p.t.Fatal(err)
	}
	yekbartest.Wait(p.t, p.app)
}

// wantSessions waits for the service, and compares the number of sessions in a state.
func (p *carPark) wantSessions(state string, want int) {
	p.t.Helper()
	yekbartest.Wait(p.t, p.app)

	var got int
	if err := p.pool.QueryRow(p.t.Context(), `SELECT count(*) FROM sessions WHERE state = $1`, state).Scan(&got); err != nil {
		p.t.Fatal(err)
	}
	if got != want {
		p.t.Errorf("%d sessions are %s, want %d", got, state, want)
	}
}

// wantBills waits for the service. Then the provider's charges, and the published messages, must
// both be these bills, such as "s1: 40 cents". They are sorted.
func (p *carPark) wantBills(want ...string) {
	p.t.Helper()
	yekbartest.Wait(p.t, p.app)

	if charged := p.provider.bills(); !slices.Equal(charged, want) {
		p.t.Errorf("the provider has charged %q, want %q", charged, want)
	}

	var published []string
	for _, m := range p.broker.Messages("charging.billed") {
		var b billed
		if err := json.Unmarshal(m.Payload, &b); err != nil || b.Status != "paid" {
			p.t.Errorf("got the message %s, want one with the status paid", m.Payload)
		}
		published = append(published, bill(m.OrderingKey, b.Cents))
	}
	slices.Sort(published)
	if !slices.Equal(published, want) {
		p.t.Errorf("the service has published %q, want %q", published, want)
	}
}

func bill(session string, cents int) string { return fmt.Sprintf("%s: %d cents", session, cents) }

// A provider is a fake payment provider that remembers idempotency keys.
type provider struct {
	mu               sync.Mutex
	charges          map[string]charge // by key
	calls            int
	losesFirstAnswer bool
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c charge
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.charges[r.Header.Get("Idempotency-Key")] = c
	p.calls++
	if p.losesFirstAnswer && p.calls == 1 {
		panic(http.ErrAbortHandler)
	}
	_ = json.NewEncoder(w).Encode(payment{Status: "paid"}) // the service repeats a call without an answer
}

func (p *provider) bills() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.charges {
		all = append(all, bill(c.Session, c.Cents))
	}
	slices.Sort(all)
	return all
}
