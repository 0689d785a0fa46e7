package demo

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/progress"
)

// A ConfigError says that a flag, URL or file is wrong. Nothing was done.
type ConfigError struct{ Err error }

func (e *ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ConfigError) Unwrap() error { return e.Err }

// Run runs the demo. If ctx ends, Run stops, and returns a report of what was
// reached, with the cause of ctx. It leaves no process and no temporary file.
func Run(ctx context.Context, c Config) (report *Report, err error) {
	if err := c.Validate(); err != nil {
		return nil, &ConfigError{err}
	}
	r := &run{config: c, progress: progress.New(c.Stderr, c.Columns), workersReady: make(chan struct{})}
	defer func() {
		r.progress.End()
		if e := r.cleanUp(); e != nil {
			err = errors.Join(err, e)
		}
	}()
	if err := r.open(ctx); err != nil {
		return nil, err
	}
	if err := r.setUp(ctx); err != nil {
		return nil, err
	}
	if err := r.work(ctx); err != nil {
		return nil, err
	}
	interrupted := ctx.Err() != nil
	if report, err = r.report(ctx, interrupted); err != nil {
		return nil, err
	}
	if interrupted {
		return report, context.Cause(ctx)
	}
	return report, r.totals.write(report)
}

// A run has everything that one run of the demo uses.
type run struct {
	config   Config
	progress *progress.Progress
	cleanups []func() error // cleanUp calls them, the last one first

	input    *input
	totals   *totalsFile
	database *database.Database
	dir      string // for temporary files
	tables   *tables
	queue    *shopQueue
	ledger   *ledger
	shop     *shop
	crew     *crew
	faults   *faults  // nil without chaos
	second   *second  // nil without --two-services
	stubs    *stubs   // nil without --effects
	links    []string // addresses of the links to the broker; nil without chaos

	// The goroutine of watch sets the following, and others read them.
	undelivered  atomic.Uint64 // messages that the workers have not received yet
	results      atomic.Int64  // of the crew
	workersReady chan struct{} // closed when all workers were ready for the first time

	backlog brokers.Backlog // the broker's last answer
	lookErr error           // why the last look failed
	held    held            // parked and dead messages
	quiet   quiet
	began   time.Time
	took    time.Duration
}

// later has cleanUp call f.
func (r *run) later(f func() error) { r.cleanups = append(r.cleanups, f) }

func (r *run) cleanUp() error {
	var errs []error
	for i := len(r.cleanups) - 1; i >= 0; i-- {
		errs = append(errs, r.cleanups[i]())
	}
	return errors.Join(errs...)
}

// work starts the workers and publishes the orders, and returns when all are
// handled.
func (r *run) work(ctx context.Context) (err error) {
	c := r.config
	r.ledger = newLedger()
	r.shop = &shop{
		source: r.input, duplicates: c.Duplicates,
		random: rand.New(rand.NewPCG(c.Seed, 0x73686f70)),
		queue:  r.queue, ledger: r.ledger, stock: r.tables.stock,
		complain: r.progress.Say, undelivered: r.undelivered.Load, dir: r.dir, badSent: map[string]int64{},
	}
	expected := int(float64(r.input.count) * (1 + c.Duplicates/100))
	wc := workerConfig{Database: c.Database, Naive: c.Naive, Seed: c.Seed}
	if c.Chaos {
		if err := r.planFaults(&wc, expected); err != nil {
			return err
		}
	}
	source := func(number int) (rawURL, link string) {
		rawURL, link = r.queue.Source(number, r.links)
		if r.queue.InDatabase {
			link = wc.DatabaseVia
		}
		return rawURL, link
	}
	kills := c.Kills
	if r.second != nil {
		kills, _, _ = shares(c.Kills)
		wc.Accepted = r.second.queue.Topic
	}
	killer := newKiller(kills, expected, c.Seed)
	if r.stubs != nil {
		wc.Payments = r.stubs.payments
		wc.Mails = r.stubs.mails
		if c.Naive == "" {
			// A worker may handle many orders before it comes to its point. The second half
			// of the orders is the reserve for that.
			killer = newKillerAt(kills, expected/2, c.Seed, effectPoints()...)
		}
	}
	r.crew = newCrew(c, wc, source, killer, r.progress.Say)
	r.began = time.Now()
	defer func() {
		r.took = time.Since(r.began)
		err = errors.Join(err, r.crew.stop())
		if r.second != nil {
			err = errors.Join(err, r.second.stop())
		}
	}()
	if r.second != nil {
		if err := r.second.start(c, r.input.count, r.progress.Say); err != nil {
			return err
		}
	}
	for n := range c.Workers {
		if err := r.crew.start(n + 1); err != nil {
			return err
		}
	}
	if err := r.watch(ctx, r.publishOrders); err != nil {
		return err
	}
	if r.shop.conflicts == 0 || ctx.Err() != nil {
		return nil
	}
	return r.watch(ctx, r.shop.publishConflicts)
}

// publishOrders publishes the orders. If messages reach only connected workers,
// it first waits for the workers.
func (r *run) publishOrders(ctx context.Context) error {
	if r.queue.Subscribers {
		select {
		case <-r.workersReady:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return r.shop.run(ctx)
}
