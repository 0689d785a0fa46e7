package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A database runs each statement in its context's transaction, if there is one.
type database struct{ pool *pgxpool.Pool }

type txKey struct{}

func (d database) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if tx, ok := ctx.Value(txKey{}).(pgx.Tx); ok {
		return tx.Exec(ctx, sql, args...)
	}
	return d.pool.Exec(ctx, sql, args...)
}

// once calls change in a transaction, unless the inbox has the ID.
func (d database) once(ctx context.Context, id string, change func(context.Context) error) error {
	return pgx.BeginFunc(ctx, d.pool, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `INSERT INTO inbox (message_id) VALUES ($1) ON CONFLICT DO NOTHING`, id)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		return change(context.WithValue(ctx, txKey{}, tx))
	})
}

func (d database) pruneUntilDone(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := d.Exec(ctx, `DELETE FROM inbox WHERE processed_at < now() - interval '1 day'`); err != nil {
			slog.Error("the inbox can't be pruned", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Hour):
		}
	}
}
