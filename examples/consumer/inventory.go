package main

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
)

// The lock lets several processes start at the same time. A real service has its own
// migration tool. Without "public.", a role named yekbar would create the table in Yekbar's
// schema.
const tables = `
	SELECT pg_advisory_xact_lock(hashtext('stock'));
	CREATE TABLE IF NOT EXISTS public.stock (sku text PRIMARY KEY, units int NOT NULL);
	INSERT INTO stock VALUES ('tea', 1000) ON CONFLICT DO NOTHING`

type order struct {
	SKU   string `json:"sku"`
	Units int32  `json:"units"`
}

type result struct {
	Order string `json:"order"`
	order
}

type inventory struct{ box *outbox.Outbox[pgx.Tx] }

// takeStock takes the stock for an order, and tells other services. Both happen once.
func (i inventory) takeStock(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o order) error {
	if o.Units <= 0 {
		return yekbar.Permanent(errors.New("the order has no units")) // a dead letter, for a person
	}
	taken, err := tx.Exec(ctx, `UPDATE stock SET units = units - $2 WHERE sku = $1 AND units >= $2`, o.SKU, o.Units)
	if err != nil {
		return err // tried again
	}
	topic := "stock.taken"
	if taken.RowsAffected() == 0 {
		topic = "stock.missing" // a result, not a failure
	}
	return i.box.AddJSON(ctx, tx, topic, o.SKU, result{m.ID, o})
}
