package main

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

func takeStockWrongly(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	var units int
	err := tx.QueryRow(ctx, `SELECT units FROM stock WHERE sku = $1`, o.SKU).Scan(&units)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE stock SET units = $1 WHERE sku = $2`, units-o.Units, o.SKU)
	return err
}
