package main

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
)

// acknowledgesFirst loses a message that fails after the acknowledgement, or whose
// process is killed then.
func acknowledgesFirst(ctx context.Context, w *work) error {
	return consume(ctx, w, func(ctx context.Context, msg jetstream.Msg) error {
		if err := msg.DoubleAck(ctx); err != nil {
			return err
		}
		return w.handle(ctx, msg)
	})
}

// looksFirst applies two copies that are handled at the same time: each reads that
// the other one is not there yet.
func looksFirst(ctx context.Context, w *work) error {
	return consume(ctx, w, func(ctx context.Context, msg jetstream.Msg) error {
		var o order
		if err := json.Unmarshal(msg.Data(), &o); err != nil {
			return err
		}
		err := pgx.BeginFunc(ctx, w.pool, func(tx pgx.Tx) error {
			var seen bool
			if err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM seen WHERE id = $1)", o.ID).Scan(&seen); err != nil || seen {
				return err
			}
			if _, err := tx.Exec(ctx, "INSERT INTO seen VALUES ($1)", o.ID); err != nil {
				return err
			}
			return w.change(ctx, tx, o)
		})
		if err != nil {
			return err
		}
		w.committed(msg.Data())
		return msg.DoubleAck(ctx)
	})
}
