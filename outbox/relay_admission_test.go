package outbox_test

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"log/slog"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// An addressed is a recorder with addresses.
type addressed struct {
	recorder
	addresses []string
}

func at(addresses ...string) *addressed { return &addressed{addresses: addresses} }

func (a *addressed) Addresses() []string { return a.addresses }

// A release is the relay of a program.
type release struct {
	program string
	to      broker.Publisher
	routes  []outbox.Route
}

func shop(to broker.Publisher, routes ...outbox.Route) release { return release{"shop", to, routes} }

func billing(to broker.Publisher, routes ...outbox.Route) release {
	return release{"billing", to, routes}
}

func command(to broker.Publisher) release {
	return release{"github.com/yekbar-go/yekbar/cmd/yekbar", to, nil}
}

func route(pattern string, to broker.Publisher) outbox.Route {
	return outbox.Route{Pattern: pattern, To: to}
}

// A replica is a release that was started.
type replica struct {
	*outbox.Relay
	stop func() error // returns the error of Run
}

// deploy starts a release, and lets a minute pass.
func (l *lab) deploy(r release) replica {
	defer pass(time.Minute)
	return l.startOver(l.store, r)
}

func (l *lab) startOver(b outbox.Backend, r release) replica {
	relay := must.Get(outbox.NewRelay(b, r.to, outbox.RelayConfig{Routes: r.routes, Logger: slog.New(slog.DiscardHandler)}))
	outbox.SetProgram(relay, r.program)

	ctx, cancel := context.WithCancel(l.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	stop := sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	l.t.Cleanup(func() { _ = stop() })
	return replica{relay, stop}
}

// wantAllAt adds messages for many lanes, and checks that one publisher gets all of them.
func (l *lab) wantAllAt(to *addressed) {
	l.t.Helper()
	before := len(to.payloads())
	l.add(hundredKeys()...)
	pass(time.Minute)
	if got := len(to.payloads()) - before; got != 100 {
		l.t.Errorf("%d of 100 messages have arrived at %v", got, to.addresses)
	}
}

func hundredKeys() (keys []string) {
	for i := range 100 {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

func (l *lab) wantRefusal(err error) {
	l.t.Helper()
	if !errors.Is(err, outbox.ErrOtherDestination) {
		l.t.Fatalf("got %v, want a refusal", err)
	}
}

// confirm does what a refusal says for a move.
func (l *lab) confirm(refusal error) {
	l.t.Helper()
	l.wantRefusal(refusal)
	number := regexp.MustCompile(`--confirm-move (\d+)`).FindStringSubmatch(refusal.Error())[1]
	_, to, err := destinations.FindRefusal(l.t.Context(), l.store, must.Get(strconv.ParseInt(number, 10, 64)))
	must.Succeed(l.t, err, destinations.Move(l.t.Context(), l.store, to, yekbar.Actor{Name: "ada", Reason: "it has moved"}))
}

func (l *lab) auditLog() (all []*yekbar.AuditEntry) {
	for e, err := range l.store.Audit(l.t.Context(), yekbar.AuditFilter{}) {
		all = append(all, must.Get(e, err))
	}
	return all
}

func inLab(t *testing.T, name string, test func(*lab)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newLab(t)) })
	})
}

// A leaseCounter is a store that counts the calls of Lease, and may be down.
type leaseCounter struct {
	*memtest.Store
	leases atomic.Int64
	down   atomic.Bool   // for the audit log alone, so a relay that went on could lease
	read   time.Duration // how long the answer of the audit log is on its way
}

func (s *leaseCounter) OutboxQueue() outboxtable.Queue { return countedQueue{s.Store.OutboxQueue(), s} }

func (s *leaseCounter) Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error] {
	return func(yield func(*yekbar.AuditEntry, error) bool) {
		if s.down.Load() {
			yield(nil, yekbar.ErrUnavailable)
			return
		}
		s.Store.Audit(ctx, f)(yield)
		pass(s.read)
	}
}

type countedQueue struct {
	outboxtable.Queue
	store *leaseCounter
}

func (q countedQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	q.store.leases.Add(1)
	return q.Queue.Lease(ctx, relay, release, d)
}

func TestASecondDestinationIsRefused(t *testing.T) {
	nats := at("nats")
	for name, c := range map[string]struct{ first, second release }{
		"another broker":                   {shop(nats), billing(at("kafka"))},
		"one program with two URLs":        {shop(nats), shop(at("kafka"))},
		"the command with another URL":     {shop(nats), command(at("kafka"))},
		"one pattern for two partners":     {shop(nats, route("partner.>", at("a"))), shop(nats, route("partner.>", at("b")))},
		"a route for each, and one broker": {shop(nats, route("a.>", at("a"))), shop(nats, route("b.>", at("b")))},
		"a route for each, and no broker":  {shop(nil, route("a.>", at("a"))), shop(nil, route("b.>", at("b")))},
		"a route instead of the broker":    {shop(nats), shop(nil, route(">", at("b")))},
		"only long topics differ":          {shop(nats, route("a.*", nats), route("a.>", at("a"))), shop(nats, route("a.*", nats), route("a.>", at("b")))},
		"another program with more routes": {shop(nats), billing(nats, route("bills", at("b")))},
		"another program with fewer":       {shop(nats, route("mails", at("a"))), billing(nats)},
		"two programs without addresses":   {shop(&recorder{}), billing(&recorder{})},
		"only the first has addresses":     {shop(nats), billing(&recorder{})},
	} {
		for state, isDown := range map[string]bool{"runs": false, "is down": true} {
			inLab(t, name+"/the first "+state, func(l *lab) {
				first := l.deploy(c.first)
				if isDown {
					must.Succeed(l.t, first.stop())
				}

				store := &leaseCounter{Store: l.store}
				second := l.startOver(store, c.second)
				pass(time.Second)
				l.wantRefusal(second.stop())
				if n := store.leases.Load(); n > 0 {
					l.t.Errorf("the second relay has called Lease %d times", n)
				}
				must.Succeed(l.t, first.Health(), first.stop(), l.deploy(c.first).stop())
			})
		}
	}
}

func TestHarmlessChangesOfARelayNeedNoStep(t *testing.T) {
	nats := at("nats")
	partner := route("partner.>", at("partner"))
	for name, releases := range map[string][]release{
		"more replicas":                   {shop(nats), shop(nats), shop(nats)},
		"an added host, and a rollback":   {shop(at("a")), shop(at("a", "b")), shop(at("a"))},
		"hosts are replaced one by one":   {shop(at("a")), shop(at("a", "b")), shop(at("b", "c")), shop(at("c")), shop(at("a"))},
		"a failover":                      {shop(at("url", "server 1")), shop(at("url", "server 2"))},
		"an added route, and a rollback":  {shop(nats), shop(nats, partner), shop(nats), shop(nats, route("mails", at("mailer")))},
		"an added main destination":       {shop(nil, partner), shop(nats, partner), shop(nil, partner)},
		"a wider pattern":                 {shop(nats, route("partner.a", partner.To)), shop(nats, partner)},
		"the same, written differently":   {shop(nats), billing(nil, route(">", nats)), shop(nats, route("orders.*", nats))},
		"two programs with one broker":    {shop(nats), billing(nats), billing(nats, partner), shop(nats, partner)},
		"the command beside a service":    {shop(nats), command(nats), shop(nats)},
		"the command beside a wrapper":    {command(nats), shop(&recorder{}), command(nats)},
		"a publisher without addresses":   {shop(&recorder{}), shop(&recorder{})},
		"a wrapper that hides addresses":  {shop(nats), shop(&recorder{}), shop(nats)},
		"a program that is run as a file": {shop(&recorder{}), {program: destinations.Unnamed, to: &recorder{}}},
	} {
		inLab(t, name, func(l *lab) {
			// As in a rollout, each release starts before the previous one stops.
			previous := l.deploy(releases[0])
			for _, r := range releases[1:] {
				next := l.deploy(r)
				must.Succeed(l.t, previous.Health(), previous.stop())
				pass(time.Minute)
				must.Succeed(l.t, next.Health())
				if l.stats().Relays != 1 {
					l.t.Fatalf("the relay of %v doesn't run: %v", r, next.stop())
				}
				previous = next
			}
		})
	}
}

func TestRelaysThatAgreeAddNoEntries(t *testing.T) {
	inLab(t, "", func(l *lab) {
		releases := []release{shop(at("secret", "a")), billing(nil, route(">", at("secret", "b"))), shop(at("elsewhere"))}
		var entries int
		for range 3 {
			entries = len(l.auditLog())
			for _, r := range releases {
				l.deploy(r)
			}
		}

		if now := len(l.auditLog()); now != entries {
			l.t.Errorf("restarts have raised the number of entries from %d to %d", entries, now)
		}
		for _, e := range l.auditLog() {
			if bytes.Contains(append(e.Detail, e.By.Reason...), []byte("secret")) {
				l.t.Errorf("an address is stored: %s: %s", e.By.Reason, e.Detail)
			}
		}
	})
}

func TestAResetForgetsTheDestinations(t *testing.T) {
	inLab(t, "", func(l *lab) {
		must.Succeed(l.t, l.deploy(shop(at("port 1"))).stop())
		yekbartest.Reset(l.t, l.store)

		next := at("port 2")
		l.deploy(shop(next))
		l.wantAllAt(next)

		// A relay that runs through a reset notes its destination again.
		yekbartest.Reset(l.t, l.store)
		l.wantAllAt(next)
		l.wantRefusal(l.deploy(shop(at("port 3"))).stop())
	})
}

func TestRelaysWithFewerRoutesStandBy(t *testing.T) {
	inLab(t, "a rollout and its rollback", func(l *lab) {
		nats, partner := at("nats"), at("partner")
		old := l.deploy(shop(nats))
		next := l.deploy(shop(nats, route("orders.>", partner)))
		l.wantAllAt(partner)

		must.Succeed(l.t, old.Health(), next.stop())
		l.wantAllAt(nats)
	})

	inLab(t, "the program with the route is down", func(l *lab) {
		nats, partner := at("nats"), at("partner")
		other := l.deploy(shop(nats))
		must.Succeed(l.t, l.deploy(billing(nats)).stop())
		withRoute := billing(nats, route("orders.>", partner))
		must.Succeed(l.t, l.deploy(withRoute).stop())

		l.add("a")
		pass(time.Hour)
		l.want(nats.payloads())
		l.wantRefusal(other.Health())

		l.deploy(withRoute)
		l.want(partner.payloads(), "1")
		must.Succeed(l.t, other.Health())
	})
}

func TestOfTwoRelaysThatStartTogetherOneIsRefused(t *testing.T) {
	inLab(t, "", func(l *lab) {
		store := &leaseCounter{Store: l.store, read: 100 * time.Millisecond}
		l.add(hundredKeys()...)
		a, b := at("a"), at("b")
		first, second := l.startOver(store, shop(a)), l.startOver(store, shop(b))
		pass(time.Minute)

		if (first.stop() == nil) == (second.stop() == nil) {
			l.t.Errorf("the relays have ended with %v and %v, want one refusal", first.stop(), second.stop())
		}
		if max(len(a.payloads()), len(b.payloads())) != 100 {
			l.t.Errorf("the destinations have %d and %d messages", len(a.payloads()), len(b.payloads()))
		}
	})
}

func TestARelayWaitsForTheDatabaseBeforeItLeases(t *testing.T) {
	inLab(t, "", func(l *lab) {
		must.Succeed(l.t, l.deploy(shop(at("a"))).stop())
		store := &leaseCounter{Store: l.store}
		store.down.Store(true)
		second := l.startOver(store, billing(at("b")))
		l.box.Bind(second.Relay)
		pass(time.Minute)

		add := func() error {
			return l.store.InTx(l.t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
				return l.box.Add(ctx, tx, &yekbar.Message{Topic: "bills"})
			})
		}
		if err := add(); !errors.Is(err, yekbar.ErrUnavailable) || second.Health() == nil || store.leases.Load() > 0 {
			l.t.Errorf("Add: %v; Health: %v; %d leases", err, second.Health(), store.leases.Load())
		}

		store.down.Store(false)
		pass(time.Minute)
		l.wantRefusal(second.stop())
		l.wantRefusal(add())
	})
}

func TestAConfirmedMove(t *testing.T) {
	inLab(t, "and the way back", func(l *lab) {
		from, to := at("old"), at("new")
		old := l.deploy(shop(from))
		l.confirm(l.deploy(shop(to)).stop())
		next := l.deploy(shop(to))
		l.wantAllAt(to)

		// The old process goes on, but can't start again.
		l.wantRefusal(old.Health())
		l.wantRefusal(l.deploy(shop(from)).stop())

		l.confirm(old.Health())
		pass(time.Minute)
		l.wantAllAt(from)
		must.Succeed(l.t, old.Health(), old.stop(), next.stop())
	})

	inLab(t, "waits for running calls", func(l *lab) {
		from, to := at("old"), at("new")
		from.delay = func() time.Duration { return 15 * time.Second }
		l.deploy(shop(from))
		refusal := l.deploy(shop(to)).stop()

		l.add(hundredKeys()...)
		pass(time.Second)
		l.confirm(refusal)
		l.deploy(shop(to))
		if sent := len(from.payloads()) + len(to.payloads()); sent != 100 {
			l.t.Errorf("100 messages were sent %d times", sent)
		}
	})

	inLab(t, "to another service ends the first one", func(l *lab) {
		first := l.deploy(shop(at("a")))
		l.confirm(l.deploy(billing(at("b"))).stop())
		pass(time.Minute)
		l.wantRefusal(first.stop())
	})

	inLab(t, "keeps two programs without addresses", func(l *lab) {
		first := l.deploy(shop(&recorder{}))
		l.confirm(l.deploy(billing(&recorder{})).stop())
		second := l.deploy(billing(&recorder{}))
		if l.stats().Relays != 2 {
			l.t.Errorf("%d relays run, want 2", l.stats().Relays)
		}
		must.Succeed(l.t, first.stop(), second.stop())
	})
}

// opensLater returns a publisher whose broker is down until open is called.
func (l *lab) opensLater(to broker.Publisher) (_ broker.Publisher, open func()) {
	var isUp atomic.Bool
	publisher := must.Get(late.OpenPublisher(l.t.Context(), slog.New(slog.DiscardHandler), func(context.Context) (broker.Publisher, error) {
		if !isUp.Load() {
			return nil, broker.ErrOutage
		}
		return to, nil
	}))
	return publisher, func() { isUp.Store(true) }
}

func TestAPublisherThatOpensLateIsCompared(t *testing.T) {
	for name, c := range map[string]struct {
		release func(broker.Publisher, ...outbox.Route) release
		address string
	}{
		"the same program, the same broker": {shop, "a"},
		"the same program, another broker":  {shop, "b"},
		"another program, the same broker":  {billing, "a"},
		"another program, another broker":   {billing, "b"},
	} {
		inLab(t, name, func(l *lab) {
			must.Succeed(l.t, l.deploy(shop(at("a"))).stop())
			l.add("key")
			to := at(c.address)
			publisher, open := l.opensLater(to)
			r := c.release(publisher)
			second := l.deploy(r)

			open()
			if r.program != "shop" { // it has no lanes, so only the service connects
				must.Get(publisher.(*late.Publisher).Try(l.t.Context()))
			}
			pass(time.Minute)

			if c.address == "a" {
				l.want(to.payloads(), "1")
				must.Succeed(l.t, second.stop())
			} else {
				l.want(to.payloads())
				l.wantRefusal(second.stop())
			}
		})
	}
}
