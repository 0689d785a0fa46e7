package settings_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// These tests deploy releases of a whole service in virtual time. Its consumer books each
// order and plans a charge.

type tx = *memstore.Tx

var ada = yekbar.Actor{Name: "ada", Reason: "a test"}

// A site is a database, a broker and a payment provider.
type site struct {
	*testing.T
	store  *memtest.Store
	broker *membroker.Broker

	mu      sync.Mutex
	charges map[string]int
}

func onSite(t *testing.T, name string, test func(*site)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			test(&site{T: t, store: memtest.New(), broker: newBroker(), charges: map[string]int{}})
		})
	})
}

func newBroker() *membroker.Broker {
	caps := membroker.Typical()
	caps.Subscription = "mem orders"
	return membroker.New(membroker.Config{Capabilities: caps})
}

// A release is the code of a pod. The zero value is the first release.
type release struct {
	consumer, effect string
	config           yekbar.Config
	charges          effect.Config
	worker, caller   worker.Config
	store            yekbar.Store[tx]
	source           broker.Source
}

type pod struct {
	app     *service.Service[tx]
	charges *effect.Effect[tx]
	stop    func() error
	log     bytes.Buffer // read it after stop
}

func (s *site) start(r release) *pod {
	p := &pod{}
	p.app = service.New(cmp.Or[yekbar.Store[tx]](r.store, s.store), service.Config{Logger: slog.New(slog.NewTextHandler(&p.log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	p.charges = p.app.Effect(cmp.Or(r.effect, "charge"), func(_ context.Context, c *effect.Call) ([]byte, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.charges[strings.TrimPrefix(c.ID, "order")]++
		return nil, nil
	}, nil, r.charges, r.caller)
	p.app.Consume(cmp.Or(r.consumer, "stock"), cmp.Or(r.source, s.broker.Source("orders")), func(ctx context.Context, tx tx, m *yekbar.Message) error {
		return cmp.Or(book(ctx, tx, m), p.charges.Plan(ctx, tx, &yekbar.Message{ID: "order" + m.ID}))
	}, r.config, r.worker)
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.app.Run(ctx) }()
	p.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	s.Cleanup(func() { _ = p.stop() }) // a test that needs the error has asked for it
	return p
}

func book(_ context.Context, tx tx, m *yekbar.Message) error {
	before, _ := tx.Get(m.ID)
	return tx.Put(m.ID, append(before, 1))
}

// run runs a release for 20 seconds.
func (s *site) run(r release) *pod {
	p := s.start(r)
	s.pass(20 * time.Second)
	_ = p.stop() // the caller asks again
	return p
}

func (s *site) pass(d time.Duration) {
	wait.For(s.Context(), d)
	synctest.Wait()
}

// order publishes the orders from first to last.
func (s *site) order(first, last int) {
	for n := first; n <= last; n++ {
		must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{{ID: fmt.Sprint(n), Topic: "orders"}}))
	}
}

// plan plans a charge, as a request to a pod does.
func (s *site) plan(p *pod, id string) {
	must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error { return p.charges.Plan(ctx, tx, &yekbar.Message{ID: id}) }))
}

func (s *site) charged(id string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.charges[id]
}

func (s *site) booked(id string) int {
	v, _ := s.store.Get(id)
	return len(v)
}

func (s *site) wantExact(orders int) {
	s.Helper()
	for n := range orders {
		if id := fmt.Sprint(n + 1); s.booked(id) != 1 || s.charged(id) != 1 {
			s.Fatalf("order %s was booked %d times, and charged %d times", id, s.booked(id), s.charged(id))
		}
	}
}

// wantLog stops a pod. It must have logged the text once, or nothing if the text is "".
func (s *site) wantLog(p *pod, text string) {
	s.Helper()
	must.Succeed(s, p.stop())
	if log := p.log.String(); strings.Count(log, text) != 1 {
		s.Fatalf("want %q once in the log:\n%s", text, log)
	}
}

func (s *site) wantRefusal(p *pod, text string) {
	s.Helper()
	if err := p.stop(); err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("Run returned %v, want %q", err, text)
	}
}

// wantDoctor wants a report of a loss, a setting or a warning, or none if the text is "".
func (s *site) wantDoctor(text string) {
	s.Helper()
	all := ""
	for _, f := range doctor.Examine(s.Context(), doctor.Patient{Store: s.store}) {
		if f.Level != doctor.OK && (f.Check == doctor.CheckLoss || f.Check == doctor.CheckSettings || f.Check == "warnings") {
			all += fmt.Sprintln(f.Text, f.Mend)
		}
	}
	if strings.Count(all, text) != 1 {
		s.Fatalf("want %q once from doctor:\n%s", text, all)
	}
}

func (s *site) wantPaused(name string, want bool) {
	s.Helper()
	if by, paused, err := s.store.Paused(s.Context(), name); paused != want || err != nil {
		s.Fatalf("%s is paused: %v, by %v, %v", name, paused, by, err)
	}
}

func (s *site) confirm() {
	o, err := operate.New(s.store)
	must.Succeed(s, err)
	plan, err := o.PlanConfirmIdentity(s.Context(), "stock", nil)
	must.Succeed(s, err)
	_, err = plan.Apply(s.Context(), ada)
	must.Succeed(s, err)
}

// prefixed returns a release with a Config.ID of its own.
func prefixed(prefix string) release {
	return release{config: yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return "", prefix + m.ID, nil }}}
}

func scoped(scope func(*yekbar.Message) string) release {
	return release{config: yekbar.Config{Scope: scope}}
}

func tenant(*yekbar.Message) string { return "eu" }
