package effects_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// patience limits each wait of these tests.
const patience = time.Minute

// A site is a service with a new database.
type site struct {
	testing.TB
	service
	// database has the functions that storetest.SQL sets: for a table of counters,
	// and for the clock.
	database storetest.Instance[tx]
}

func newSite(t testing.TB, d drivers.Driver, s service) *site {
	t.Helper()
	s.Driver, s.DSN = d.Name, d.DSN(t)
	if err := sqlstore.New(d.Open(t, s.DSN, true), d.Dialect, sqlstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	db := d.Open(t, s.DSN, false)
	site := &site{TB: t, service: s}
	storetest.SQL[tx]{
		Dialect: d.Dialect.String(),
		Table:   func(table string) string { return schema.Names{}.Table(d.Dialect, table) },
		Exec:    func(ctx context.Context, tx tx, text string) error { return tx.exec(ctx, text) },
		Outside: func(ctx context.Context, text string) error {
			_, err := db.ExecContext(ctx, text)
			return err
		},
		Number: func(ctx context.Context, text string) (n int, err error) {
			err = db.QueryRowContext(ctx, text).Scan(&n)
			return n, err
		},
	}.Fill(t, &site.database)
	return site
}

// startBank starts a bank for this service. See the function startBank.
func (s *site) startBank(answers func(bankCall) bool) *bank {
	b, url := startBank(s, answers)
	s.Bank = url
	return b
}

// later moves the database's clock.
func (s *site) later(d time.Duration) {
	s.Helper()
	if err := s.database.Later(s.Context(), d); err != nil {
		s.Fatal(err)
	}
}

// await waits until c is closed. It also returns when the test ends, so that a failed
// test doesn't hang.
func (s *site) await(c <-chan struct{}) {
	select {
	case <-c:
	case <-s.Context().Done():
	}
}

// A process has connections and memory of its own, as if it were another process.
type process struct {
	*site
	store   yekbar.Store[tx]
	charges *effect.Effect[tx]
}

func (s *site) start(then effect.ThenFunc[tx], c effect.Config) *process {
	s.Helper()
	store, charges, end, err := s.open(s.Context(), then, c)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(end)
	return &process{s, store, charges}
}

func (p *process) inTx(fn func(context.Context, tx) error) error {
	return p.store.InTx(p.Context(), fn)
}

// place adds an order and plans its charge, in one transaction. If failure is not nil,
// the transaction fails with it.
func (p *process) place(order string, failure error) {
	p.Helper()
	plan := func(ctx context.Context, tx tx) error {
		return p.charges.Plan(ctx, tx, &yekbar.Message{ID: order})
	}
	add := func(ctx context.Context, tx tx) error {
		return errors.Join(p.database.Add(ctx, tx, order, 1), failure)
	}
	if p.Mistake == plansFirst {
		if err := p.inTx(plan); err != nil {
			p.Fatal(err)
		}
		plan = func(context.Context, tx) error { return nil }
	}
	err := p.inTx(func(ctx context.Context, tx tx) error { return errors.Join(plan(ctx, tx), add(ctx, tx)) })
	if !errors.Is(err, failure) {
		p.Fatalf("order %q returned the error %v, want %v", order, err, failure)
	}
}

// run starts a worker. After stop it takes no more charges. wait waits until those
// that it has taken are made.
func (p *process) run() (stop, wait func()) {
	ctx, stop := context.WithCancel(p.Context())
	ended := make(chan error, 1)
	go func() { ended <- perform(ctx, p.charges) }()
	return stop, func() {
		p.Helper()
		if err := <-ended; err != nil {
			p.Error(err)
		}
	}
}

// runUntil runs a worker until done returns true.
func (p *process) runUntil(what string, done func() bool) {
	p.Helper()
	stop, wait := p.run()
	defer wait()
	defer stop()
	await.True(p, patience, what, done)
}

// settle runs a worker until no charge is parked.
func (p *process) settle() {
	p.Helper()
	counter := whole.Backend(p.store)
	p.runUntil("no charge is parked", func() bool {
		held, err := counter.CountHeld(p.Context(), effectName)
		if err != nil {
			p.Fatal(err)
		}
		return held.Parked == 0
	})
}

// held returns the held charge of an order.
func (p *process) held(order string) *yekbar.HeldMessage {
	p.Helper()
	operator := whole.Backend(p.store)
	for h, err := range operator.Held(p.Context(), yekbar.HeldFilter{Consumer: effectName, MessageID: order}) {
		if err != nil {
			p.Fatal(err)
		}
		return h
	}
	return &yekbar.HeldMessage{}
}

// wantUnknown returns an error if the charge of an order is not left to a person.
func (p *process) wantUnknown(order string) error {
	p.Helper()
	if h := p.held(order); h.State != yekbar.StateDead || h.Reason != yekbar.ReasonUnknown {
		return fmt.Errorf("the charge of order %q is %q with the reason %q, want %q and %q", order, h.State, h.Reason, yekbar.StateDead, yekbar.ReasonUnknown)
	}
	return nil
}
