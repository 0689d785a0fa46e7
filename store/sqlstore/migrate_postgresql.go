package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/pgsteps"
)

// This file executes the steps that the package pgsteps chooses. They come before the transaction
// of a migration, so that the workers can go on.

const (
	// tableWaitPostgreSQL bounds the wait of ALTER for open transactions. Meanwhile all
	// new statements on its table wait too.
	tableWaitPostgreSQL = 100 * time.Millisecond
	// buildPoll is how often a process asks whether the build of another one has ended.
	buildPoll = 250 * time.Millisecond
)

// lockMigration waits for other processes that migrate. On SQLite the transaction is the lock.
func (t *transaction) lockMigration() error {
	if t.store.dialect != PostgreSQL {
		return nil
	}
	const lockName = "SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended($1::pg_catalog.text, 0))"
	_, err := t.tx.ExecContext(private(t.ctx), lockName, pgsteps.LockName(t.store.names))
	return err
}

// beginStep does the part of a step that needs the migration's lock. failed is for tableWait.
func (t *transaction) beginStep(step *pgsteps.Step, failed int) error {
	if step.Inside == "" {
		return nil
	}
	ctx := private(t.ctx)
	limit := t.store.tableWait(step.Inside, tableWaitPostgreSQL, failed)
	return t.store.stepFailed(ctx, step, withLockTimeoutPostgreSQL(ctx, t.tx, limit, func() error {
		_, err := t.tx.ExecContext(ctx, step.Inside)
		return err
	}))
}

// finishStep does the rest, after COMMIT.
func (s *backend) finishStep(ctx context.Context, step *pgsteps.Step) error {
	if step.Outside == "" {
		if step.Inside == "" && !wait.For(ctx, buildPoll) {
			return fmt.Errorf("sqlstore: wait for another session, which builds an index of Yekbar's tables, vacuums one, or waits for an advisory lock: %w", ctx.Err())
		}
		return nil
	}
	ctx = yekbar.Outside(ctx)
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return s.connectError(ctx, err)
	}
	defer giveBack(conn)
	stop := step.Watch(ctx, s.connect)
	_, err = conn.ExecContext(ctx, step.Outside)
	if cancelled := stop(); err != nil && !cancelled { // after a cancellation, the next step decides
		return fmt.Errorf("sqlstore: %w", s.stepFailed(ctx, step, err))
	}
	return nil
}

func (s *backend) stepFailed(ctx context.Context, step *pgsteps.Step, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("migration of table %s: %w", step.Table, dberr.With(dberr.ContextErr(ctx), dberr.With(s.classifyOutage(ctx, nil, err), err)))
}
