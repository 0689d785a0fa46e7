package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
)

// Bill is the payload of the message, of the call and of the outbox message.
type Bill struct {
	Order string `json:"order"`
	Cents int    `json:"cents"`
}

// Answer is the provider's response.
type Answer struct {
	Status string `json:"status"`
}

func addBilling(app *service.Service[pgx.Tx], source broker.Source, publisher broker.Publisher,
	provider effect.HTTP) *yekbar.Consumer[pgx.Tx] {

	box := app.Outbox(publisher)
	charges := app.Effect("charge-card", provider.Do, effect.ThenJSON(storeAnswer),
		effect.Config{Repeat: 23 * time.Hour})

	bill := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, b Bill) error {
		if _, err := tx.Exec(ctx, `INSERT INTO bills VALUES ($1, 'open')`, b.Order); err != nil {
			return err
		}
		if err := charges.PlanJSON(ctx, tx, "", b); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "billed", b.Order, b)
	}
	return app.Consume("billing", source, yekbar.JSON(bill))
}

func storeAnswer(ctx context.Context, tx pgx.Tx, _ *effect.Call, b Bill, a Answer) error {
	_, err := tx.Exec(ctx, `UPDATE bills SET status = $1 WHERE order_id = $2`, a.Status, b.Order)
	return err
}
