package main

import (
	"context"
	"log"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

func takeStockWrongly(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	_, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err != nil {
		log.Print("can't take the stock")
	}
	return nil
}
