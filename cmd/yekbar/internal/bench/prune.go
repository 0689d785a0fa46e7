package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	pruneClients = 16 // how many messages are handled at the same time at most
	// pruneRetention is how long the workers keep claims. The claims made here
	// are a month old.
	pruneRetention = 24 * time.Hour
)

// PruneConfig configures Prune.
type PruneConfig struct {
	Claims    int           // expired claims at the beginning
	Rate      int           // messages per second
	Instances int           // workers that delete claims
	Rounds    int           // each is measured without the workers, and then with them
	Time      time.Duration // duration of each half of a round
	Log       io.Writer     // gets a line after each round
}

// Validate reports all problems at once.
func (c PruneConfig) Validate() error {
	var errs []error
	if c.Claims < 1 || c.Rate < 1 || c.Rounds < 1 || c.Instances < 1 {
		errs = append(errs, fmt.Errorf("--prune is %d, --rate is %d, --rounds is %d, %d workers: use 1 or more", c.Claims, c.Rate, c.Rounds, c.Instances))
	}
	if c.Time < time.Second {
		errs = append(errs, fmt.Errorf("--time is %v: use 1s or more", c.Time))
	}
	return errors.Join(errs...)
}

// A PruneReport has the results of Prune.
type PruneReport struct {
	Server    string      `json:"server"`
	Durable   bool        `json:"durable"`
	Claims    int         `json:"claims"`
	Rate      int         `json:"rate"`
	Instances int         `json:"instances"`
	Rounds    int         `json:"rounds"`
	Seconds   float64     `json:"seconds"` // duration of each half of a round
	Halves    []PruneHalf `json:"halves"`  // "at rest", without pruning, and "pruning", while claims are deleted
	Ratio     float64     `json:"ratio"`   // of the second half's p99 to the first half's, median of the rounds
}

// A PruneHalf has the results of the same half of all rounds.
type PruneHalf struct {
	Name    string  `json:"name"`
	Rate    float64 `json:"rate"`
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`     // median of the rounds
	Low     float64 `json:"p99_low_ms"` // p99 of the best round
	High    float64 `json:"p99_high_ms"`
	Deleted float64 `json:"deleted"` // claims per second
}

// Prune measures messages that come at a steady rate, without pruning and while
// several workers delete expired claims. A message's latency begins when it is
// due, so that it includes waiting for other messages.
func Prune(ctx context.Context, at *database.Database, c PruneConfig) (report *PruneReport, err error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	w, err := open(ctx, at, names, Load{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.close(ctx)) }()
	report = &PruneReport{Claims: c.Claims, Rate: c.Rate, Instances: c.Instances, Rounds: c.Rounds, Seconds: c.Time.Seconds()}
	if report.Server, report.Durable, err = w.server(ctx); err != nil {
		return nil, err
	}
	if err := w.expire(ctx, c); err != nil {
		return nil, err
	}
	process, closeStyle, err := ordinary(ctx, w, pruneClients)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeStyle()) }()
	if _, err := steady(ctx, c.Rate, c.Time, process); err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	var rest, pruning []round
	deleted := 0.0
	for n := range c.Rounds {
		quiet, err := steady(ctx, c.Rate, c.Time, process)
		if err != nil {
			return nil, err
		}
		var busy round
		gone, err := w.pruning(ctx, c, func() (err error) {
			busy, err = steady(ctx, c.Rate, c.Time, process)
			return err
		})
		if err != nil {
			return nil, err
		}
		rest, pruning, deleted = append(rest, quiet), append(pruning, busy), deleted+gone
		if _, err := fmt.Fprintf(c.Log, "round %d of %d: p99 without pruning %.2f ms, while %.0f claims per second were deleted %.2f ms\n",
			n+1, c.Rounds, quiet.percentile(99), gone/c.Time.Seconds(), busy.percentile(99)); err != nil {
			return nil, err
		}
	}
	report.Halves = []PruneHalf{half("at rest", rest), half("pruning", pruning)}
	report.Halves[1].Deleted = deleted / (float64(c.Rounds) * c.Time.Seconds())
	ratios := make([]float64, c.Rounds)
	for i := range ratios {
		ratios[i] = pruning[i].percentile(99) / rest[i].percentile(99)
	}
	report.Ratio = median(ratios)
	return report, nil
}

func half(name string, rs []round) PruneHalf {
	h := PruneHalf{Name: name}
	var all round
	var p99s []float64
	for _, r := range rs {
		all.latencies = append(all.latencies, r.latencies...)
		all.rate += r.rate / float64(len(rs))
		p99s = append(p99s, r.percentile(99))
	}
	h.Rate, h.P50, h.P99 = all.rate, all.percentile(50), median(p99s)
	h.Low, h.High = slices.Min(p99s), slices.Max(p99s)
	return h
}

// expire makes claims that are older than the watermark, so that workers may
// delete them.
func (w *workload) expire(ctx context.Context, c PruneConfig) error {
	store := pgxstore.New(w.pool, pgxstore.Config{Schema: w.names.Schema})
	backend, err := storage.Of(store)
	if err != nil {
		return err
	}
	if err := backend.Register(ctx, storage.Registration{Consumer: "bench", Subscription: pruneSource().Capabilities().Subscription}); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(c.Log, "making %d expired claims\n", c.Claims); err != nil {
		return err
	}
	consumers := pgx.Identifier{w.names.Schema, "consumers"}.Sanitize()
	for _, sql := range []string{
		// Inserting in the order of the primary key is many times as fast.
		fmt.Sprintf(`INSERT INTO %s (consumer_name, message_id, state, fingerprint, processed_at)
SELECT 'bench', id, 'applied', '\x00112233445566778899aabbccddeeff01', now() - interval '30 days'
FROM (SELECT gen_random_uuid()::text COLLATE "C" AS id FROM generate_series(1, %d)) made ORDER BY id`, w.claims(), c.Claims),
		"VACUUM (ANALYZE) " + w.claims(),
		fmt.Sprintf(`UPDATE %s SET first_seen = now() - interval '60 days', watermark = now() - interval '2 days', watermark_called_at = now(),
  published_watermark = now() - interval '2 days', published_at = now() - interval '1 hour', prunable_watermark = now() - interval '2 days'`, consumers),
		"CHECKPOINT",
	} {
		if _, err := w.pool.Exec(ctx, sql); err != nil {
			return fmt.Errorf("make expired claims: %w", err)
		}
	}
	return nil
}

func pruneSource() broker.Source {
	return membroker.New(membroker.Config{Capabilities: membroker.Typical()}).Source("bench")
}

// pruning calls measure while workers that get no messages delete claims. It
// returns how many were deleted.
func (w *workload) pruning(ctx context.Context, c PruneConfig, measure func() error) (deleted float64, err error) {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var all sync.WaitGroup
	ended := make([]error, c.Instances)
	workers := make([]*worker.Worker, c.Instances)
	pool, closePool, err := w.connect(ctx, 2*c.Instances)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, closePool()) }()
	for i := range workers {
		consumer, err := yekbar.NewConsumer("bench", pgxstore.New(pool, pgxstore.Config{Schema: w.names.Schema}),
			func(context.Context, pgx.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Retention: pruneRetention})
		if err != nil {
			return 0, err
		}
		workers[i], err = worker.New(pruneSource(), consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return 0, err
		}
		all.Go(func() { ended[i] = workers[i].Run(running) })
	}
	err = measure()
	stop()
	all.Wait()
	for _, w := range workers {
		deleted += float64(w.Stats().Pruned)
	}
	return deleted, errors.Join(err, errors.Join(ended...))
}

// steady handles messages that come at a steady rate.
func steady(whole context.Context, rate int, d time.Duration, do process) (round, error) {
	ctx, cancel := context.WithCancel(whole)
	defer cancel()
	var (
		clients sync.WaitGroup
		mu      sync.Mutex
		r       round
		errs    []error
		due     = make(chan time.Time, rate*int(d/time.Second+1))
		begin   = time.Now()
	)
	for range pruneClients {
		clients.Go(func() {
			for at := range due {
				_, err := do(ctx, []*yekbar.Message{Load{}.newMessage()})
				took := time.Since(at)
				mu.Lock()
				r.latencies = append(r.latencies, took)
				if err != nil {
					errs = append(errs, err)
					cancel()
				}
				mu.Unlock()
			}
		})
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n, all := 0, int(float64(rate)*d.Seconds()); n < all && ctx.Err() == nil; <-tick.C {
		for ; n < all; n++ {
			at := begin.Add(time.Duration(n) * time.Second / time.Duration(rate))
			if time.Until(at) > 0 {
				break
			}
			due <- at
		}
	}
	close(due)
	clients.Wait()
	r.rate = float64(len(r.latencies)) / time.Since(begin).Seconds()
	return r, errors.Join(append(errs, whole.Err())...)
}
