package yekbartest

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
)

// moveDueTimesSQL is moveDueTimes for a store with an SQL database. It needs one transaction, because a
// timer that fires at once could otherwise add a message whose time is then moved too.
func moveDueTimesSQL(ctx context.Context, store storage.Backend, d time.Duration) error {
	db, dialect, names := storage.SQLOf(store).Database()
	now, err := store.MinuteClock(ctx)
	if err != nil {
		return err
	}

	nowText := "'" + sqltext.Time(dialect, now) + "'"
	thenText := "'" + sqltext.Time(dialect, now.Add(d)) + "'"
	moved := func(column string) string {
		return fmt.Sprintf("%s = CASE WHEN %[1]s > %s THEN %s ELSE %s END", column, thenText, sqltext.Earlier(dialect, column, d), nowText)
	}
	update := func(table, set, where string) string {
		return "UPDATE " + names.Table(dialect, table) + " SET " + set + " WHERE " + where
	}
	isFuture := "due_at > " + nowText

	statements := []string{
		update(schema.HeldMessages, moved("held_at"), "reason = 'timer' AND held_at > "+nowText),
		update(schema.HeldMessages, moved("due_at"), "state = 'parked' AND "+isFuture),
		update(schema.OutboxKeys, moved("due_at"), isFuture),
		update(schema.OutboxMessages, moved("due_at"), isFuture),
		update(schema.EffectRates, fmt.Sprintf("last_us = last_us - %d", d.Microseconds()), fmt.Sprintf("last_us > %d", d.Microseconds())),
		update(schema.EffectRates, fmt.Sprintf("paused_until_us = paused_until_us - %d", d.Microseconds()), fmt.Sprintf("paused_until_us > %d", now.UnixMicro())),
	}

	// The workers and the relay go on polling, and may win a deadlock.
	for {
		if err := execAll(ctx, db, statements); !isLockConflict(err) {
			return err
		}
	}
}

func execAll(ctx context.Context, db *sql.DB, statements []string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after COMMIT

	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}
