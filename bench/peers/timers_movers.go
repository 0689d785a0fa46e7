package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// The names of the movers.
const (
	bySet    = "Yekbar's `Set`"
	byCancel = "River's cancel and insert"
	byDelete = "River's delete and insert"
	byUpdate = "a hand-written `UPDATE`"
)

const (
	timerName = "idle"
	// firstDelay is when the timers of a full table are due. None of them fires during a run.
	firstDelay = 24 * time.Hour
)

// A mover is one way to move a timer.
type mover struct {
	name string
	// move makes the timer with a number due after delay, in a transaction of its own.
	move func(ctx context.Context, number int, delay time.Duration) error
	// dueTimes is the query for the due time of each waiting timer.
	dueTimes string
}

func sessionKey(number int) string { return "session-" + strconv.Itoa(number) }

// fillTables gives each mover's table n waiting timers, with numbers from 0.
func fillTables(ctx context.Context, pool *pgxpool.Pool, n int) ([]mover, error) {
	set, err := fillYekbar(ctx, pool, n)
	if err != nil {
		return nil, err
	}
	cancel, remove, err := fillRiver(ctx, pool, n)
	if err != nil {
		return nil, err
	}
	update, err := fillByHand(ctx, pool, n)
	if err != nil {
		return nil, err
	}

	// Otherwise the first turns would pay for the filling.
	for _, sql := range []string{"VACUUM ANALYZE", "CHECKPOINT"} {
		if _, err := pool.Exec(ctx, sql); err != nil {
			return nil, err
		}
	}
	return []mover{set, cancel, remove, update}, nil
}

// copyTimer copies the only timer $1 - 1 times, because a million calls of Set would take minutes.
const copyTimer = `
WITH keys AS (
  SELECT 'session-' || i AS key FROM generate_series(1, $1::int - 1) i
), claims AS (
  INSERT INTO yekbar.processed_messages (consumer_name, message_id, state)
  SELECT consumer_name, key, state FROM yekbar.processed_messages, keys
)
INSERT INTO yekbar.held_messages (
  message_id, ordering_key, key_hash, consumer_name, state, reason, attempts, errors, due_at, held_at,
  topic, event_id, event_source, event_type, event_subject, event_time, headers)
SELECT
  key, key, substr(sha256(key::bytea), 1, 16), consumer_name, state, reason, attempts, errors, due_at, held_at,
  topic, event_id, event_source, event_type, event_subject, event_time, headers
FROM yekbar.held_messages, keys`

func fillYekbar(ctx context.Context, pool *pgxpool.Pool, n int) (mover, error) {
	store := pgxstore.New(pool, pgxstore.Config{})
	app := service.New(store)
	idle := app.Timer(timerName, func(context.Context, pgx.Tx, *yekbar.Message) error {
		return errors.New("this service doesn't run")
	})
	if err := app.Err(); err != nil {
		return mover{}, err
	}

	move := func(ctx context.Context, number int, delay time.Duration) error {
		return store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			return idle.Set(ctx, tx, sessionKey(number), delay, nil)
		})
	}
	if err := move(ctx, 0, firstDelay); err != nil {
		return mover{}, err
	}
	_, err := pool.Exec(ctx, copyTimer, n)
	return mover{bySet, move, "SELECT due_at FROM yekbar.held_messages"}, err
}

// An idleJob is a timer as a job of River.
type idleJob struct {
	Session string `json:"session"`
}

// Kind returns the name of the job.
func (idleJob) Kind() string { return timerName }

// fillRiver returns two movers for one table, because River can't change the time of a job.
// JobCancelTx also notifies the workers, and keeps the row for a day. JobDeleteTx does neither,
// but fails while the job runs.
func fillRiver(ctx context.Context, pool *pgxpool.Pool, n int) (cancel, remove mover, err error) {
	client, err := migrateRiver(ctx, pool)
	if err != nil {
		return cancel, remove, err
	}

	jobs := make([]river.InsertManyParams, n)
	later := &river.InsertOpts{ScheduledAt: time.Now().Add(firstDelay)}
	for i := range jobs {
		jobs[i] = river.InsertManyParams{Args: idleJob{sessionKey(i)}, InsertOpts: later}
	}
	for some := range slices.Chunk(jobs, 50_000) {
		if _, err := client.InsertManyFast(ctx, some); err != nil {
			return cancel, remove, err
		}
	}

	// A service would have to store each job's ID, and look it up. Here that costs River nothing.
	rows, err := pool.Query(ctx, "SELECT id FROM river_job ORDER BY id")
	if err != nil {
		return cancel, remove, err
	}
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])

	moverWith := func(name string, end func(context.Context, pgx.Tx, int64) (*rivertype.JobRow, error)) mover {
		move := func(ctx context.Context, number int, delay time.Duration) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				if _, err := end(ctx, tx, ids[number]); err != nil {
					return err
				}
				inserted, err := client.InsertTx(ctx, tx, idleJob{sessionKey(number)}, &river.InsertOpts{ScheduledAt: time.Now().Add(delay)})
				if err == nil {
					ids[number] = inserted.Job.ID
				}
				return err
			})
		}
		return mover{name, move, "SELECT scheduled_at FROM river_job WHERE state = 'scheduled'"}
	}
	return moverWith(byCancel, client.JobCancelTx), moverWith(byDelete, client.JobDeleteTx), err
}

// fillByHand returns the limit: one statement without BEGIN and COMMIT, which changes one small row.
func fillByHand(ctx context.Context, pool *pgxpool.Pool, n int) (mover, error) {
	_, err := pool.Exec(ctx, fmt.Sprintf(`
		CREATE TABLE timers (key text COLLATE "C" PRIMARY KEY, due_at timestamptz NOT NULL);
		INSERT INTO timers SELECT 'session-' || i, now() + interval '%.0f seconds' FROM generate_series(0, %d) i;
		CREATE INDEX ON timers (due_at)`, firstDelay.Seconds(), n-1))

	move := func(ctx context.Context, number int, delay time.Duration) error {
		_, err := pool.Exec(ctx, "UPDATE timers SET due_at = now() + $2 WHERE key = $1", sessionKey(number), delay)
		return err
	}
	return mover{byUpdate, move, "SELECT due_at FROM timers"}, err
}
