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
	app.Consume("payments", source, handler)
}

func svix[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(webhook.OpenSource(ctx, url+"?secret_env=SVIX_SECRET"))
	config := yekbar.Config{Type: yekbar.FromJSON("event_type")}
	app.Consume("users", source, handler, config)
}

func shopify[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := app.Source(webhook.OpenSource(ctx, url+"?format=shopify&secret_env=SHOPIFY_SECRET"))
	app.Consume("orders", source, handler, yekbar.Config{Timeout: 3 * time.Second})
}

func massTransit[Tx any](ctx context.Context, app *service.Service[Tx], url string, handlers map[string]yekbar.Handler[Tx]) {
	source := service.OpenSource(ctx, app, rabbitbroker.OpenSource, url)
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
	resent := []string{"sentTime", "expirationTime", "conversationId", "sourceAddress", "headers", "host"}
	app.Consume("billing", source, yekbar.ByType(handlers), yekbar.Config{
		ID:          yekbar.FromJSON("messageId").ID,
		Scope:       yekbar.ScopeGlobal,
		Type:        handledType,
		Fingerprint: yekbar.JSONFingerprint(resent...),
	})
}

func s3[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := service.OpenSource(ctx, app, sqsbroker.OpenSource, url+"?unwrap_sns=true")
	const at = "Records.0.s3."
	isTest := func(m *yekbar.Message) bool { return bytes.Contains(m.Payload, []byte(`"s3:TestEvent"`)) }
	app.Consume("uploads", source, handler, yekbar.Config{
		ID:          yekbar.FromJSON(at+"bucket.name", at+"object.key", at+"object.sequencer").ID,
		Type:        yekbar.FromJSON("Records.0.eventName"),
		Fingerprint: yekbar.JSONFingerprint("Records.0.eventTime", "Records.0.responseElements"),
		Ignore:      isTest,
	})
}

func debezium[Tx any](ctx context.Context, app *service.Service[Tx], url string, handler yekbar.Handler[Tx]) {
	source := service.OpenSource(ctx, app, kafkabroker.OpenSource, url)
	id := yekbar.FirstID(
		yekbar.FromJSON("payload.source.lsn", "payload.op", "payload.after.id").ID,
		yekbar.FromJSON("payload.source.lsn", "payload.op", "payload.before.id").ID, // a deleted row
		// An incremental snapshot has no lsn.
		yekbar.FromJSON("payload.op", "payload.ts_ms", "payload.after.id").ID,
	)
	app.Consume("customers", source, handler, yekbar.Config{
		ID:          id,
		Scope:       yekbar.ScopeTopic,
		Type:        yekbar.FromJSON("payload.op"),
		Fingerprint: yekbar.NoFingerprint,
		Ignore:      kafkabroker.Tombstone,
	}, worker.Config{Order: worker.ByKey})
}

type customerChange struct {
	Payload struct {
		Before, After struct {
			ID   int64
			City string
		}
	}
}

// copyCustomer keeps a copy of the table that Debezium reads.
func copyCustomer(ctx context.Context, tx pgx.Tx, m *yekbar.Message, c customerChange) (err error) {
	switch m.Type {
	case "r", "c", "u":
		_, err = tx.Exec(ctx, `INSERT INTO customers (id, city) VALUES ($1, $2)
			ON CONFLICT (id) DO UPDATE SET city = CASE excluded.city
				WHEN '__debezium_unavailable_value' THEN customers.city -- large, and unchanged
				ELSE excluded.city END`,
			c.Payload.After.ID, c.Payload.After.City)
	case "d":
		_, err = tx.Exec(ctx, `DELETE FROM customers WHERE id = $1`, c.Payload.Before.ID)
	default:
		err = yekbar.Permanent(fmt.Errorf("unknown operation %q", m.Type))
	}
	return err
}
