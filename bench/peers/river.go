package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// Kind returns the name of the job.
func (order) Kind() string { return "order" }

// InsertOpts makes an order one job, however often it is inserted. River recognises
// a copy by the job's row, which it keeps for 24 hours after the job is completed.
func (order) InsertOpts() river.InsertOpts {
	return river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: true}}
}

// riverWorker completes the job in the transaction that makes the change.
//
// River fetches at most once in FetchCooldown, by default 100 ms, and at most as
// many jobs as workers are free. Here it has the values of its own benchmark. The
// jobs of a killed worker run again after RescueStuckJobsAfter, by default an hour.
func riverWorker(ctx context.Context, w *work) error {
	workers := river.NewWorkers()
	river.AddWorker(workers, &stockWorker{w: w})
	client, err := river.NewClient(riverpgxv5.New(w.pool), &river.Config{
		Queues:               map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: w.Clients}},
		Workers:              workers,
		FetchCooldown:        2 * time.Millisecond,
		FetchPollInterval:    pollEvery,
		JobTimeout:           w.AckWait,
		RescueStuckJobsAfter: 2 * w.AckWait,
		Logger:               w.log,
	})
	if err != nil {
		return err
	}
	if err := client.Start(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	<-ctx.Done()
	return client.Stop(context.WithoutCancel(ctx))
}

type stockWorker struct {
	river.WorkerDefaults[order]
	w *work
}

func (s *stockWorker) Work(ctx context.Context, job *river.Job[order]) error {
	err := pgx.BeginFunc(ctx, s.w.pool, func(tx pgx.Tx) error {
		if err := s.w.change(ctx, tx, job.Args); err != nil {
			return err
		}
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
		return err
	})
	if err == nil {
		s.w.committed(job.EncodedArgs)
	}
	return err
}

// A riverQueue is River's table of jobs.
type riverQueue struct {
	s      *site
	client *river.Client[pgx.Tx]
}

func riverJobs(ctx context.Context, s *site) (queue, error) {
	client, err := migrateRiver(ctx, s.pool)
	if err != nil {
		return nil, err
	}
	return &riverQueue{s, client}, nil
}

// migrateRiver creates River's tables, and returns a client that works no jobs.
func migrateRiver(ctx context.Context, pool *pgxpool.Pool) (*river.Client[pgx.Tx], error) {
	driver := riverpgxv5.New(pool)
	migrator, err := rivermigrate.New(driver, nil)
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	return river.NewClient(driver, &river.Config{})
}

func (q *riverQueue) publish(ctx context.Context, orders []order) error {
	return pgx.BeginFunc(ctx, q.s.pool, func(tx pgx.Tx) error {
		for _, o := range orders {
			if _, err := q.client.InsertTx(ctx, tx, o, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (q *riverQueue) left(ctx context.Context) (n int, err error) {
	err = q.s.pool.QueryRow(ctx, "SELECT count(*) FROM river_job WHERE state NOT IN ('completed', 'cancelled', 'discarded')").Scan(&n)
	return n, err
}

func (q *riverQueue) close(context.Context) error { return nil }
