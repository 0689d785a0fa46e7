package main

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

const consumerName = "stock"

// A yekbarQueue is the stream, and the messages that the database has parked until
// their next attempt. These are acknowledged, but not done.
type yekbarQueue struct {
	queue
	pool *pgxpool.Pool
}

func natsAndParked(ctx context.Context, s *site) (queue, error) {
	if err := pgxstore.New(s.pool, pgxstore.Config{}).Migrate(ctx); err != nil {
		return nil, err
	}
	q, err := natsPull(ctx, s)
	if err != nil {
		return nil, err
	}
	return yekbarQueue{q, s.pool}, nil
}

func (q yekbarQueue) left(ctx context.Context) (int, error) {
	// Count in this order: a message is parked before it leaves the stream, so it
	// can't be missed.
	waiting, err := q.queue.left(ctx)
	if err != nil {
		return 0, err
	}
	var parked int
	err = q.pool.QueryRow(ctx, "SELECT count(*) FROM yekbar.held_messages WHERE state = 'parked'").Scan(&parked)
	return waiting + parked, err
}

func yekbarHandler(ctx context.Context, w *work) error { return yekbarHandlerIn(ctx, w, 1) }

// yekbarWriteBack reads without a lock, so Yekbar must raise the isolation level.
func yekbarWriteBack(ctx context.Context, w *work) error {
	w.readsWithoutLock = true
	return yekbarHandler(ctx, w)
}

func yekbarAdaptive(ctx context.Context, w *work) error {
	return yekbarHandlerIn(ctx, w, worker.Adaptive)
}

func yekbarHandlerIn(ctx context.Context, w *work, batch int) error {
	store := pgxstore.New(w.pool, pgxstore.Config{})
	consumer, err := yekbar.NewConsumer(consumerName, store, yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o order) error {
		return w.change(ctx, tx, o)
	}), yekbar.Config{})
	if err != nil {
		return err
	}
	return runYekbar(ctx, w, consumer, batch)
}

// yekbarQueued sends its change together with COMMIT.
func yekbarQueued(ctx context.Context, w *work) error {
	store := pgxstore.New(w.pool, pgxstore.Config{})
	consumer, err := yekbar.NewConsumer(consumerName, store, yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o order) error {
		return w.changeWith(ctx, tx, o, func(sql string, args ...any) error {
			return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: sql, Args: args})
		})
	}), yekbar.Config{})
	if err != nil {
		return err
	}
	return runYekbar(ctx, w, consumer, worker.Adaptive)
}

// yekbarStatement returns the statements of its change. Its faults come before they are
// sent.
func yekbarStatement(ctx context.Context, w *work) error {
	store := pgxstore.New(w.pool, pgxstore.Config{})
	consumer, err := yekbar.NewStatementConsumer(consumerName, store, func(ctx context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
		var o order
		if err := json.Unmarshal(m.Payload, &o); err != nil {
			return nil, yekbar.Permanent(err)
		}
		var all []yekbar.Statement
		err := w.changeWith(ctx, nil, o, func(sql string, args ...any) error {
			all = append(all, yekbar.Statement{SQL: sql, Args: args})
			return nil
		})
		return all, err
	}, yekbar.Config{})
	if err != nil {
		return err
	}
	return runYekbar(ctx, w, consumer, 1)
}

func yekbarBatch(ctx context.Context, w *work) error {
	store := pgxstore.New(w.pool, pgxstore.Config{})
	consumer, err := yekbar.NewBatchConsumer(consumerName, store, func(ctx context.Context, tx pgx.Tx, ms []*yekbar.Message) error {
		changes := &pgx.Batch{}
		for i, m := range ms {
			var o order
			err := json.Unmarshal(m.Payload, &o)
			if err == nil {
				err = w.changeWith(ctx, tx, o, func(sql string, args ...any) error {
					changes.Queue(sql, args...)
					return nil
				})
			}
			if err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return tx.SendBatch(ctx, changes).Close()
	}, yekbar.Config{})
	if err != nil {
		return err
	}
	return runYekbar(ctx, w, consumer, 100)
}

func runYekbar(ctx context.Context, w *work, consumer *yekbar.Consumer[pgx.Tx], batch int) error {
	nc, err := natsbroker.Connect(w.NATS)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	source, err := natsbroker.NewSource(ctx, js, natsbroker.SourceConfig{Stream: w.Queue, Durable: durable})
	if err != nil {
		return err
	}
	running, err := worker.New(source, told{consumer, w}, worker.Config{Concurrency: w.Clients, Batch: batch, Logger: w.log})
	if err != nil {
		return err
	}
	return running.Run(ctx)
}

// A told is a consumer that reports committed orders to the benchmark.
type told struct {
	*yekbar.Consumer[pgx.Tx]
	w *work
}

func (t told) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	r, err := t.Consumer.Process(ctx, m)
	if err == nil {
		t.w.committed(m.Payload)
	}
	return r, err
}

func (t told) ProcessBatch(ctx context.Context, ms []*yekbar.Message) []yekbar.BatchResult {
	return t.report(ms, t.Consumer.ProcessBatch(ctx, ms))
}

func (t told) ProcessInOrder(ctx context.Context, ms []*yekbar.Message) []yekbar.BatchResult {
	return t.report(ms, t.Consumer.ProcessInOrder(ctx, ms))
}

func (t told) report(ms []*yekbar.Message, results []yekbar.BatchResult) []yekbar.BatchResult {
	for i, r := range results {
		if r.Err == nil {
			t.w.committed(ms[i].Payload)
		}
	}
	return results
}
