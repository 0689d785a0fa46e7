package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// A job tells a contestant's process what to do.
type job struct {
	Contestant string
	Postgres   string
	NATS       string
	Queue      string // the site's name
	Clients    int    // how many orders are handled at a time, and how many connections the pool has
	AckWait    time.Duration
	Faults     bool
	Marks      []int64 // report when so many orders are committed
	Profile    string  // folder for a CPU profile; "": none
}

// A contestant's process prints a result when it ends.
type result struct {
	P50, P99 time.Duration // of the time from publishing an order to its COMMIT
	// Processor is the user and system time that the process used between the
	// COMMITs of the first and the last mark. 0: not known.
	Processor  time.Duration
	RoundTrips int64 // to PostgreSQL, in the same time
	Memory     int   // the largest resident memory in bytes; 0: not known
}

// A work is the state of a contestant's process.
type work struct {
	job
	pool *pgxpool.Pool
	log  *slog.Logger
	out  io.Writer

	readsWithoutLock bool // the handler leaves FOR UPDATE out

	count   atomic.Int64
	trips   atomic.Int64 // round trips to PostgreSQL
	mu      sync.Mutex
	ages    []time.Duration
	spent   []time.Duration // processorTime at each mark
	tripsAt []int64         // trips at each mark
	tried   map[string]bool
}

// runWorker runs a contestant until in ends.
func runWorker(text string, in io.Reader, out io.Writer) (err error) {
	w := &work{out: out, tried: map[string]bool{}, log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if err := json.Unmarshal([]byte(text), &w.job); err != nil {
		return err
	}
	c, err := find(w.Contestant)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // waits for the end of in
	}()
	config, err := pgxpool.ParseConfig(w.Postgres)
	if err != nil {
		return err
	}
	config.MaxConns = int32(w.Clients)
	config.ConnConfig.DialFunc = countRoundTrips(config.ConnConfig.DialFunc, &w.trips)
	pgxstore.Guard(config)
	if w.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return err
	}
	defer w.pool.Close()
	if w.Profile != "" {
		stop, err := profile(filepath.Join(w.Profile, w.Contestant+"-"+strconv.Itoa(w.Clients)+".cpu"))
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
	}
	if err := c.work(ctx, w); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return json.NewEncoder(out).Encode(w.result())
}

func profile(path string) (stop func() error, err error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// committed is called after the COMMIT of orders, duplicates included.
func (w *work) committed(payloads ...[]byte) {
	now := time.Now()
	for _, p := range payloads {
		n := w.count.Add(1)
		if slices.Contains(w.Marks, n) {
			w.mark(n)
		}
		if n <= slices.Max(w.Marks) {
			continue // this order waited in the queue, so its age means nothing
		}
		var o order
		if err := json.Unmarshal(p, &o); err != nil || o.Sent == 0 {
			continue
		}
		w.mu.Lock()
		w.ages = append(w.ages, o.age(now))
		w.mu.Unlock()
	}
}

// mark reports that n orders are committed, and records the processor time and the round
// trips so far.
func (w *work) mark(n int64) {
	w.mu.Lock()
	w.spent, w.tripsAt = append(w.spent, processorTime()), append(w.tripsAt, w.trips.Load())
	w.mu.Unlock()
	if _, err := fmt.Fprintln(w.out, n); err != nil {
		w.log.Error("can't report to the benchmark", "error", err)
	}
}

// errFault is a temporary failure of the handler.
var errFault = errors.New("the handler fails once")

// Of every 202 orders, one fails before its change and one after it. With this
// number, some of them also have copies.
const (
	before = 0
	after  = 101
	every  = 202
)

// fault returns an error at this process's first attempt of some orders, if
// job.Faults is set.
func (w *work) fault(o order, which int) error {
	if !w.Faults || o.Rows[0]%every != which {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tried[o.ID] {
		return nil
	}
	w.tried[o.ID] = true
	return errFault
}

func (w *work) result() result {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := result{Memory: peakMemory()}
	if len(w.spent) > 0 {
		r.Processor = slices.Max(w.spent) - slices.Min(w.spent)
		r.RoundTrips = slices.Max(w.tripsAt) - slices.Min(w.tripsAt)
	}
	if n := len(w.ages); n > 0 {
		slices.Sort(w.ages)
		r.P50, r.P99 = w.ages[n/2], w.ages[min(n-1, n*99/100)]
	}
	return r
}

// peakMemory returns the largest resident memory in bytes, or 0 if the system isn't Linux.
func peakMemory() int {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "VmHWM:" {
			kB, err := strconv.Atoi(f[1])
			if err != nil {
				return 0
			}
			return kB << 10
		}
	}
	return 0
}
