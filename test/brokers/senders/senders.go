// Package senders has the examples of docs/consume/senders.md. Its tests send messages in each sender's
// format through the real adapter. The samples follow the senders' manuals; no sender runs here.
package senders

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

func stripe[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(webhook.OpenSource(ctx, url+"?format=stripe&secret_env=STRIPE_SECRET"))
	app.Consume("payments", source, handler, yekbar.Config{}, worker.Config{})
}

func svix[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(webhook.OpenSource(ctx, url+"?secret_env=SVIX_SECRET"))
	app.Consume("users", source, handler, yekbar.Config{Type: yekbar.FromJSON("event_type")}, worker.Config{})
}

func shopify[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(webhook.OpenSource(ctx, url+"?format=shopify&secret_env=SHOPIFY_SECRET"))
	app.Consume("orders", source, handler, yekbar.Config{Timeout: 3 * time.Second}, worker.Config{})
}

func massTransit[Tx any](ctx context.Context, app *service.Service[Tx], url string, handlers map[string]yekbar.Handler[Tx]) {
	source := app.Source(rabbitbroker.OpenSource(ctx, url))
	handledType := func(m *yekbar.Message) (string, error) {
		for i := 0; ; i++ {
			name, err := yekbar.FromJSON("messageType." + strconv.Itoa(i))(m)
			if err != nil { // the list has ended
				return yekbar.FromJSON("messageType.0")(m)
			}
			if handlers[name] != nil {
				return name, nil
			}
		}
	}
	app.Consume("billing", source, yekbar.ByType(handlers), yekbar.Config{
		ID:          yekbar.FromJSON("messageId").ID,
		Scope:       yekbar.ScopeGlobal,
		Type:        handledType,
		Fingerprint: yekbar.JSONFingerprint("sentTime", "expirationTime", "conversationId", "sourceAddress", "headers", "host"),
	}, worker.Config{})
}

func s3[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(sqsbroker.OpenSource(ctx, url+"?unwrap_sns=true"))
	app.Consume("uploads", source, handler, yekbar.Config{
		ID:          yekbar.FromJSON("Records.0.s3.bucket.name", "Records.0.s3.object.key", "Records.0.s3.object.sequencer").ID,
		Type:        yekbar.FromJSON("Records.0.eventName"),
		Fingerprint: yekbar.JSONFingerprint("Records.0.eventTime", "Records.0.responseElements"),
		Ignore:      func(m *yekbar.Message) bool { return bytes.Contains(m.Payload, []byte(`"s3:TestEvent"`)) },
	}, worker.Config{})
}

func debezium[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(kafkabroker.OpenSource(ctx, url))
	changeOf := func(row string) yekbar.IDFunc { return yekbar.FromJSON("payload.source.lsn", "payload.op", row).ID }
	rowOfSnapshot := yekbar.FromJSON("payload.op", "payload.ts_ms", "payload.after.id").ID // an incremental one has no lsn
	app.Consume("customers", source, handler, yekbar.Config{
		ID:          yekbar.FirstID(changeOf("payload.after.id"), changeOf("payload.before.id"), rowOfSnapshot),
		Scope:       yekbar.ScopeTopic,
		Type:        yekbar.FromJSON("payload.op"),
		Fingerprint: yekbar.NoFingerprint,
		Ignore:      kafkabroker.Tombstone,
	}, worker.Config{Order: worker.ByKey, DeadKeys: worker.HoldKey})
}

type customerChange struct {
	Payload struct {
		Before, After struct {
			ID   int64
			City string
		}
	}
}

// copyCustomer is the handler for debezium, through yekbar.JSON.
func copyCustomer(ctx context.Context, tx pgx.Tx, m *yekbar.Message, c customerChange) (err error) {
	switch m.Type {
	case "r", "c", "u":
		_, err = tx.Exec(ctx, `INSERT INTO customers (id, city) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET city = excluded.city`,
			c.Payload.After.ID, c.Payload.After.City)
	case "d":
		_, err = tx.Exec(ctx, `DELETE FROM customers WHERE id = $1`, c.Payload.Before.ID)
	default:
		err = yekbar.Permanent(fmt.Errorf("unknown operation %q", m.Type))
	}
	return err
}
