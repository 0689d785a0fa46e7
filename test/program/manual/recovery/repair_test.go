package recovery_test

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the code of docs/runbooks/run-again.md.

func repairStock(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	cause, _ := yekbar.CauseFrom(ctx) // it has the ID in the form that claims use
	tag, err := tx.Exec(ctx, `DELETE FROM to_repair WHERE message_id = $1`, cause.MessageID)
	if err != nil {
		return fmt.Errorf("take the message off the list: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil // the message needs no repair
	}

	var o Order
	if err := json.Unmarshal(m.Payload, &o); err != nil {
		return yekbar.Permanent(err)
	}

	// The bug took the units twice, so give them back once.
	_, err = tx.Exec(ctx, `UPDATE stock SET units = units + $1 WHERE sku = $2`, o.Units, o.SKU)
	return err
}

func repairFromNATS(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
	again := service.OpenSource(ctx, app, natsbroker.OpenSource,
		brokerURL+"/ORDERS/inventory-repair-1?ensure=true")
	app.Consume("inventory-repair-1", again, repairStock, yekbar.Config{}, worker.Config{})
}

func repairFromKafka(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
	again := service.OpenSource(ctx, app, kafkabroker.OpenSource,
		brokerURL+"/orders/inventory-repair-1?start=earliest")
	app.Consume("inventory-repair-1", again, repairStock, yekbar.Config{}, worker.Config{})
}
