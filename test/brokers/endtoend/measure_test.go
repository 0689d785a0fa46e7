package endtoend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	payloadSize = 256             // bytes
	bound       = 5 * time.Minute // for one measurement
)

// A way is one way to take messages: a bare loop, or a worker with some configuration.
type way struct {
	name string
	// take takes n messages and returns how long that took, from the first Receive
	// to the last acknowledgement. It closes the source.
	take func(ctx context.Context, d *database, s broker.Source, n int) (time.Duration, error)
}

var ways = []way{
	{"bare", takeBare},
	{"worker", func(ctx context.Context, d *database, s broker.Source, n int) (time.Duration, error) {
		return takeWorker(ctx, d, s, n, worker.Config{})
	}},
	{"worker-batch", func(ctx context.Context, d *database, s broker.Source, n int) (time.Duration, error) {
		return takeWorker(ctx, d, s, n, worker.Config{Batch: 100})
	}},
}

// rowOf returns the row that a message changes, which is also its ordering key.
type rowOf func() int

func anyRow() int { return rand.IntN(rows) + 1 }

// skewed is a rowOf in which the n-th most frequent row has 1/n of the first one's
// messages.
func skewed() rowOf {
	z := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.01, 1, rows-1)
	return func() int { return int(z.Uint64()) + 1 }
}

// measure takes n messages from a new subscription and returns the messages a second.
func (t target) measure(ctx context.Context, d *database, server string, w way, n int, row rowOf) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	if err := d.reset(ctx); err != nil {
		return 0, err
	}
	s, err := t.open(ctx, server, servers.UniqueName("bench"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.publisher.Close(context.WithoutCancel(ctx))) }()
	published := make(chan error, 1)
	if t.live {
		go func() { published <- s.publish(ctx, n, row) }()
	} else if err := s.publish(ctx, n, row); err != nil {
		return 0, errors.Join(err, s.source.Close(ctx))
	}
	took, err := w.take(ctx, d, s.source, n)
	if err != nil {
		cancel()
	}
	if t.live {
		err = errors.Join(err, <-published)
	}
	return float64(n) / took.Seconds(), err
}

// publish publishes n messages. Each takes one unit from one row.
func (s *subscription) publish(ctx context.Context, n int, next rowOf) error {
	for done := 0; done < n; {
		ms := make([]*yekbar.Message, min(1000, n-done))
		for i := range ms {
			row := strconv.Itoa(next())
			ms[i] = &yekbar.Message{
				ID: "m-" + strconv.Itoa(done+i), Source: "bench", Topic: s.topic, OrderingKey: row,
				Payload: []byte(row + strings.Repeat(" ", payloadSize-len(row))),
			}
		}
		if err := s.publisher.Publish(ctx, ms); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		done += len(ms)
	}
	return nil
}

// takeBare receives and acknowledges messages. Like a worker, it continues to
// receive while acknowledgements are under way, up to prefetch of them.
func takeBare(ctx context.Context, _ *database, s broker.Source, n int) (took time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var acks sync.WaitGroup
	defer func() {
		acks.Wait()
		err = errors.Join(err, context.Cause(ctx), s.Close(context.WithoutCancel(ctx)))
	}()
	room := make(chan struct{}, prefetch)
	begin := time.Now()
	for received := 0; received < n; {
		room <- struct{}{}
		limit := 1
		for len(room) < prefetch && limit < prefetch {
			room <- struct{}{}
			limit++
		}
		ds, err := s.Receive(ctx, limit)
		if err != nil {
			return 0, fmt.Errorf("receive message %d of %d: %w", received+1, n, err)
		}
		received += len(ds)
		for range limit - len(ds) {
			<-room
		}
		for _, delivery := range ds {
			acks.Go(func() {
				defer func() { <-room }()
				// A worker decodes the message too, so this cost belongs to the adapter.
				if _, err := delivery.Message(); err != nil {
					cancel(err)
				} else if err := delivery.Ack(ctx); err != nil {
					cancel(fmt.Errorf("acknowledge: %w", err))
				}
			})
		}
	}
	acks.Wait()
	return time.Since(begin), nil
}

// takeWorker runs a worker that takes the messages into the database.
func takeWorker(ctx context.Context, d *database, s broker.Source, n int, c worker.Config) (time.Duration, error) {
	store := pgxstore.New(d.pool, pgxstore.Config{})
	name := servers.UniqueName("bench") // each subscription needs its own consumer
	var (
		consumer worker.Processor
		err      error
	)
	if c.Batch > 1 {
		consumer, err = yekbar.NewBatchConsumer(name, store, takeUnits, yekbar.Config{})
	} else {
		consumer, err = yekbar.NewConsumer(name, store, takeUnit, yekbar.Config{})
	}
	if err != nil {
		return 0, errors.Join(err, s.Close(ctx))
	}
	seen := &settled{done: make(chan struct{})}
	seen.left.Store(int64(n))
	c.Concurrency, c.Prefetch, c.Observer = concurrency, prefetch, seen
	c.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	w, err := worker.New(s, consumer, c)
	if err != nil {
		return 0, errors.Join(err, s.Close(ctx))
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	begin := time.Now()
	go func() { ended <- w.Run(running) }()
	select {
	case <-seen.done:
	case err := <-ended:
		return 0, fmt.Errorf("the worker ended after it had acknowledged %d of %d messages: %w", w.Stats().Acked, n, errors.Join(err, ctx.Err()))
	}
	took := time.Since(begin)
	stop()
	return took, errors.Join(<-ended, d.took(ctx, n))
}

// A settled is a source that counts acknowledgements.
type settled struct {
	left atomic.Int64
	done chan struct{}
}

func (s *settled) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	if op.Name != "settle" {
		return ctx, nil
	}
	return ctx, func(o yekbar.OperationEnd) {
		if o.Err == nil && s.left.Add(-1) == 0 {
			close(s.done)
		}
	}
}

const takeOne = "UPDATE stock SET units = units - 1 WHERE id = $1"

func takeUnit(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	row, err := strconv.Atoi(m.OrderingKey)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, takeOne, row)
	return err
}

// takeUnits takes the units of a batch. Its rows are sorted, so that two batches
// never wait for each other.
func takeUnits(ctx context.Context, tx pgx.Tx, ms []*yekbar.Message) error {
	b := &pgx.Batch{}
	for _, m := range ms {
		row, err := strconv.Atoi(m.OrderingKey)
		if err != nil {
			return err
		}
		b.Queue(takeOne, row)
	}
	return tx.SendBatch(ctx, b).Close()
}
