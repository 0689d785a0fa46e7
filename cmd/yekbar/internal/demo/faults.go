package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A fault is one of the things that --chaos does, beside killing workers.
type fault string

const (
	brokerKill  fault = "broker kill"  // the broker gets SIGKILL, and is started again
	brokerCut   fault = "broker cut"   // the network between the workers and the broker is cut
	databaseCut fault = "database cut" // the network between the workers and the database is cut
	stockLock   fault = "stock lock"   // another transaction locks the whole stock
)

var allFaults = []fault{brokerKill, brokerCut, databaseCut, stockLock}

const (
	// faultRepeats is how often each fault happens.
	faultRepeats = 3
	// A fault lasts between shortestFault and longestFault. A stock lock is
	// longer than a claim waits, and shorter than an attempt may take.
	shortestFault = 400 * time.Millisecond
	longestFault  = 1200 * time.Millisecond
	// chaosClaimWait is how long a claim waits for another delivery of its message.
	chaosClaimWait = 200 * time.Millisecond
	// retryFor is how long something that must succeed is retried while servers
	// are killed and started. On a busy machine, some servers need a minute to
	// start.
	retryFor   = 3 * time.Minute
	retryPause = 200 * time.Millisecond
)

// faults happen one after the other, each after a planned number of results.
type faults struct {
	random  *rand.Rand
	results func() int
	do      map[fault]func(ctx context.Context, long time.Duration) error
	due     []int   // the number of results after which each fault happens
	kinds   []fault // of each
	soon    atomic.Bool

	mu   sync.Mutex
	done map[fault]int
}

// newFaults plans the faults that do can cause, over the expected number of
// results; 0: unknown.
func newFaults(expected int, seed uint64, results func() int, do map[fault]func(context.Context, time.Duration) error) *faults {
	f := &faults{
		random:  rand.New(rand.NewPCG(seed, 0x6368616f73)),
		results: results, do: do, done: map[fault]int{},
	}
	for _, kind := range allFaults {
		for range faultRepeats {
			if do[kind] != nil {
				f.kinds = append(f.kinds, kind)
			}
		}
	}
	f.random.Shuffle(len(f.kinds), func(i, j int) { f.kinds[i], f.kinds[j] = f.kinds[j], f.kinds[i] })
	f.due = spread(f.random, len(f.kinds), expected)
	return f
}

// run causes the faults. It returns after the last one, or when ctx ends, which
// is not an error.
func (f *faults) run(ctx context.Context) error {
	for i, kind := range f.kinds {
		for f.results() < f.due[i] && !f.soon.Load() && ctx.Err() == nil {
			wait.For(ctx, tick)
		}
		if ctx.Err() != nil {
			break
		}
		long := shortestFault + time.Duration(f.random.Int64N(int64(longestFault-shortestFault)))
		if err := f.do[kind](ctx, long); err != nil && (ctx.Err() == nil || kind == brokerKill) {
			return fmt.Errorf("%s: %w", kind, err)
		}
		if ctx.Err() == nil { // otherwise the fault was cut short
			f.mu.Lock()
			f.done[kind]++
			f.mu.Unlock()
		}
	}
	return nil //nolint:nilerr // ctx ends when the demo stops
}

// hurry makes the remaining faults happen at once, because there will be no
// more results.
func (f *faults) hurry() { f.soon.Store(true) }

// count returns how often a fault has happened.
func (f *faults) count(kind fault) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.done[kind]
}

func (f *faults) total() int {
	n := 0
	for _, kind := range allFaults {
		n += f.count(kind)
	}
	return n
}

func (f *faults) finished() bool { return f.total() == len(f.kinds) }

// planFaults plans the faults and the bad messages, and makes the workers
// connect through links that can be cut.
func (r *run) planFaults(wc *workerConfig, expected int) error {
	wc.Chaos = true
	r.shop.bad = badMessages(r.shop.random, r.queue.run, expected)
	r.shop.reused = badTimes(yekbar.ReasonConflict)
	do := map[fault]func(context.Context, time.Duration) error{
		stockLock: func(ctx context.Context, long time.Duration) error {
			return retry(ctx, retryFor, func() error { return r.tables.lockStock(ctx, long) })
		},
	}
	if r.queue.process != nil {
		do[brokerKill] = func(ctx context.Context, long time.Duration) error {
			return r.queue.process.kill(ctx, long, r.queue.checkConnection)
		}
	}
	var err error
	if do[brokerCut], r.links, err = r.openLinks(r.queue.Targets...); err != nil {
		return err
	}
	if address := r.database.Address(); address != "" {
		var via []string
		if do[databaseCut], via, err = r.openLinks(address); err != nil {
			return err
		}
		wc.DatabaseVia = via[0]
	} else if r.database.File == "" {
		r.progress.Say("%s has no single network address, so its connections are not cut", r.database)
	}
	r.faults = newFaults(expected, r.config.Seed, func() int { return int(r.results.Load()) }, do)
	return nil
}

// openLinks opens a link to each target: a proxy that the demo cuts to simulate a
// network failure. It returns a function that cuts all of them for a time, and their
// addresses; nil if there is no target.
func (r *run) openLinks(targets ...string) (cut func(context.Context, time.Duration) error, addresses []string, err error) {
	var links []*proxy.Proxy
	for _, target := range targets {
		l, err := proxy.NewTCP(proxy.TCP{Servers: []string{target}, Reset: true})
		if err != nil {
			return nil, nil, fmt.Errorf("open a link whose connections can be cut: %w", err)
		}
		r.later(l.Close)
		links = append(links, l)
		addresses = append(addresses, l.Address())
	}
	if len(links) == 0 {
		return nil, nil, nil
	}
	return func(ctx context.Context, long time.Duration) error {
		for _, l := range links {
			l.Down()
		}
		wait.For(ctx, long)
		for _, l := range links {
			l.Up()
		}
		return nil
	}, addresses, nil
}

// spread returns n random numbers of results, in order, that are spread over
// the expected results. 0: it is unknown how many results there will be.
func spread(random *rand.Rand, n, results int) []int {
	if results == 0 {
		results = unknownSpread * n
	}
	due := make([]int, n)
	for i := range due {
		due[i] = int((float64(i) + random.Float64()) / float64(n) * 0.9 * float64(results))
	}
	return due
}

// retry calls f until it succeeds, ctx ends, or the time is over. It returns
// f's last error.
func retry(ctx context.Context, long time.Duration, f func() error) error {
	for began := time.Now(); ; {
		err := f()
		if err == nil || ctx.Err() != nil || time.Since(began) >= long {
			return err
		}
		wait.For(ctx, retryPause)
		if ctx.Err() != nil {
			return err
		}
	}
}
