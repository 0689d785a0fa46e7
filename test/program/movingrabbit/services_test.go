package movingrabbit_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the service before and after the move. It books each price, and announces that.

// A price is the payload of all messages. An article's prices rise.
type price struct {
	ID    string `json:"id"`
	SKU   string `json:"sku"`
	Cents int    `json:"cents"`
}

type settings struct {
	Database, Server, Queue, Exchange string
	SourceURL, PublisherURL           string

	Unordered, NoRelay bool // for the wrong twins
}

func book(ctx context.Context, tx pgx.Tx, p price) error {
	_, err := tx.Exec(ctx, "INSERT INTO bookings (id, sku, cents) VALUES ($1, $2, $3)", p.ID, p.SKU, p.Cents)
	return err
}

func runOld(ctx context.Context, s settings, _ <-chan string) error {
	pool := must.Get(pgxstore.Open(ctx, s.Database))
	defer pool.Close()
	conn := must.Get(amqp.Dial(s.Server))
	ch := must.Get(conn.Channel())
	if err := errors.Join(ch.Qos(50, 0, false), ch.Confirm(false)); err != nil {
		return err
	}

	deliveries := must.Get(ch.Consume(s.Queue, "", false, false, false, false, nil))
	for {
		select {
		case <-ctx.Done():
			return errors.Join(ch.Close(), conn.Close())
		case d := <-deliveries:
			if err := handleOld(context.WithoutCancel(ctx), pool, ch, s.Exchange, d); err != nil {
				return err
			}
		}
	}
}

func handleOld(ctx context.Context, pool *pgxpool.Pool, ch *amqp.Channel, exchange string, d amqp.Delivery) error {
	var p price
	if err := json.Unmarshal(d.Body, &p); err != nil {
		return err
	}

	isNew := false
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		inserted, err := tx.Exec(ctx, "INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", d.MessageId)
		isNew = inserted.RowsAffected() == 1
		if !isNew {
			return err
		}
		return book(ctx, tx, p)
	})
	if err == nil && isNew {
		err = publish(ch, exchange, "price.booked", p)
	}
	if err != nil {
		return err
	}
	return d.Ack(false)
}

func publish(ch *amqp.Channel, exchange, key string, p price) error {
	confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{
		MessageId: p.ID, Type: key, ContentType: "application/json", DeliveryMode: amqp.Persistent, Body: must.Get(json.Marshal(p)),
	})
	if err == nil && !confirmation.Wait() {
		return errors.New("the server has refused a message")
	}
	return err
}

func addOutbox(ctx context.Context, app *service.Service[pgx.Tx], s settings) *outbox.Outbox[pgx.Tx] {
	if s.NoRelay {
		return app.OutboxWithoutRelay(outbox.Config{})
	}

	publisherURL := s.PublisherURL
	publisher := service.OpenPublisher(ctx, app, rabbitbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher, outbox.Config{}, outbox.RelayConfig{})
	return box
}

func runNew(ctx context.Context, s settings, _ <-chan string) error {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	pool := must.Get(pgxstore.Open(ctx, s.Database))
	defer pool.Close()
	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{})

	box := addOutbox(ctx, app, s)
	handler := yekbar.JSON(func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, p price) error {
		if err := book(ctx, tx, p); err != nil {
			return err
		}
		booked := &yekbar.Message{ID: p.ID, Topic: "price.booked", OrderingKey: p.SKU, Payload: m.Payload}
		booked.Header.Set("content-type", "application/json")
		booked.Header.Set("amqp:type", "price.booked")
		return box.Add(ctx, tx, booked)
	})

	sourceURL := s.SourceURL
	if s.Unordered {
		source := service.OpenSource(ctx, app, rabbitbroker.OpenSource, sourceURL)
		app.Consume("pricing", source, handler, yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}, worker.Config{Order: worker.Unordered})
		return app.Run(ctx)
	}

	source := service.OpenSource(ctx, app, rabbitbroker.OpenSource, sourceURL)
	app.Consume("pricing", source, handler,
		yekbar.Config{OrderingKey: yekbar.FromJSON("sku")},
		worker.Config{Order: worker.ByKey})
	return app.Run(ctx)
}
