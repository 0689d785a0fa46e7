package released

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/databases/released/billing"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A firm has what the package billing needs: a database, a stream of orders, and a provider.
type firm struct {
	*site
	config    billing.Config // of the next process
	stream    string
	publisher broker.Publisher
	provider  *provider
	orders    int // they are numbered from 1
	lastOrder time.Time
}

// onEachDatabase runs a test on PostgreSQL, and as long tests on MariaDB and SQLite.
func onEachDatabase(t *testing.T, run func(t *testing.T, d drivers.Driver)) {
	drivers.These(t, []string{"pgx", "mysql", "modernc"}, func(t *testing.T, d drivers.Driver) {
		if d.Name != "pgx" {
			servers.Long(t)
		}
		run(t, d)
	})
}

func newFirm(t *testing.T, d drivers.Driver, version int) *firm {
	t.Helper()
	f := &firm{site: newSite(t, d, version), stream: servers.UniqueName("orders"), provider: &provider{calls: map[string]int{}}}
	f.exec(billing.Table)
	server := httptest.NewServer(f.provider)
	t.Cleanup(server.Close)
	f.config = billing.Config{Provider: server.URL, Consumer: []string{"billing"}, Effect: []string{"charge"}}
	f.useBroker(servers.NATS(t))
	return f
}

// useBroker creates the stream on a server, for the next orders and processes.
func (f *firm) useBroker(server string) {
	f.Helper()
	p, err := natsbroker.OpenPublisher(f.Context(), server+"/"+f.stream+"?accept_repeats=true&ensure=true&stream_subjects="+f.stream)
	must.Succeed(f, err)
	f.Cleanup(func() { must.Succeed(f, p.Close(context.Background())) })
	f.publisher, f.config.Source = p, server+"/"+f.stream+"/orders?ensure=true"
}

// send publishes orders by their numbers.
func (f *firm) send(numbers ...int) {
	f.Helper()
	for _, n := range numbers {
		must.Succeed(f, f.publisher.Publish(f.Context(), []*yekbar.Message{{ID: strconv.Itoa(n), Topic: f.stream}}))
	}
}

// trickle sends a copy of an old order, and a new one twice. It does so at most 20 times a second.
func (f *firm) trickle() {
	f.Helper()
	if time.Since(f.lastOrder) >= 50*time.Millisecond {
		f.orders, f.lastOrder = f.orders+1, time.Now()
		f.send((f.orders+1)/2, f.orders, f.orders)
	}
}

// untilNumber waits until a query returns at least n.
func (f *firm) untilNumber(n int, text string) {
	f.Helper()
	await.Success(f.T, func() error {
		if got := f.number(text); got < n {
			return fmt.Errorf("%s returns %d, want %d", text, got, n)
		}
		return nil
	})
}

// untilAcknowledged waits until the durable has no message left.
func (f *firm) untilAcknowledged() {
	f.Helper()
	server, _, _ := strings.Cut(f.config.Source, "/"+f.stream)
	conn, err := nats.Connect(server)
	must.Succeed(f, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	must.Succeed(f, err)
	await.Success(f.T, func() error {
		c, err := js.Consumer(f.Context(), f.stream, "orders")
		if err == nil && (c.CachedInfo().NumPending > 0 || c.CachedInfo().NumAckPending > 0) {
			return errors.New("the durable has messages left")
		}
		return err
	})
}

// wantExact waits until all work is done. Each order must be booked once, and charged once.
func (f *firm) wantExact() {
	f.Helper()
	f.untilAcknowledged()
	f.untilNumber(0, "SELECT -COUNT(*) FROM {held_messages} WHERE state = 'parked'")
	if all, different := f.number("SELECT COUNT(*) FROM booked"), f.number("SELECT COUNT(DISTINCT order_no) FROM booked"); all != f.orders || different != f.orders {
		f.Errorf("of %d orders, %d were booked, %d times in all", f.orders, different, all)
	}
	f.wantChargedOnce(f.orders)
}

func (f *firm) wantChargedOnce(orders int) {
	f.Helper()
	for n := 1; n <= orders; n++ {
		if charges := f.provider.count("order", n); charges != 1 {
			f.Errorf("order %d of %d was charged %d times", n, orders, charges)
		}
	}
}

// complaints returns doctor's warnings and problems.
func (f *firm) complaints() doctor.Findings {
	asked := doctor.AskBroker(f.Context(), durable(f.config.Source), f.store, f.config.Consumer[0], yekbar.KeepForever)
	return slices.DeleteFunc(doctor.Examine(f.Context(), doctor.Patient{Store: f.store, Broker: asked}), func(x doctor.Finding) bool {
		return x.Level != doctor.Warning && x.Level != doctor.Problem
	})
}

// finish sends every order again, checks that all is exact and calm, and stops the last process.
func (f *firm) finish(p *process) {
	f.Helper()
	for n := range f.orders {
		f.send(n + 1)
	}
	f.wantExact()
	if n := f.number("SELECT COUNT(*) FROM {consumers} WHERE paused AND renamed_to IS NULL"); n > 0 {
		f.Errorf("%d consumers or effects are paused", n)
	}
	for _, x := range f.complaints() {
		// Test servers don't wait for the disk, and some tests keep old tables.
		if !slices.Contains([]string{"durability", "schema"}, x.Check) {
			f.Errorf("doctor says: %v", x)
		}
	}
	p.stop()
}

// A durable is the URL of a doctor.Subscription.
type durable string

func (durable) String() string                                                   { return "NATS" }
func (durable) CannotRewind() string                                             { return "" }
func (durable) Listens() bool                                                    { return false }
func (durable) SenderRetries() (_, _ time.Duration)                              { return 0, 0 }
func (durable) Redelivery(context.Context, broker.Source) (time.Duration, error) { return 0, nil }

func (d durable) Open(ctx context.Context) (broker.Source, error) {
	return natsbroker.OpenSource(ctx, string(d))
}

// A provider counts charges. It knows no idempotency keys, so every repeat shows.
type provider struct {
	mu    sync.Mutex
	calls map[string]int // by each NAME=VALUE of the query
	// victim is killed in its next call, after the charge.
	victim atomic.Pointer[process]
}

func (p *provider) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		p.calls[pair]++
	}
	if victim := p.victim.Load(); victim != nil && r.FormValue("pid") == strconv.Itoa(victim.PID()) {
		_ = victim.Kill() // it may have ended
	}
}

func (p *provider) count(name string, value int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[fmt.Sprintf("%s=%d", name, value)]
}
