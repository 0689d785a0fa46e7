package proof_test

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
)

// These workers are written as if yekbar verify didn't exist. They use their broker's own
// client with its defaults, and take only addresses from the environment. Their fixed names
// begin with an argument, so that tests can share a broker.

type ownWorker struct {
	handWritten
	name string
}

func (w ownWorker) run(ctx context.Context, style string) error {
	style, migrates := strings.CutSuffix(style, ", migrations")
	if migrates {
		if err := w.migrate(ctx); err != nil {
			return err
		}
	}
	switch style {
	case "Kafka", "Kafka topic":
		return w.kafka(ctx, style == "Kafka topic")
	case "RabbitMQ", "RabbitMQ auto-delete":
		return w.rabbit(ctx, style != "RabbitMQ")
	}
	nc, err := nats.Connect(os.Getenv("BROKER_URL"))
	if err != nil {
		return err
	}
	if style == "NATS push" {
		return w.push(ctx, nc)
	}
	return w.pull(ctx, nc)
}

// migrate runs at each start. It commits changes, which verify must not take for those of a
// message. And it waits for the locks of an open transaction.
func (w ownWorker) migrate(ctx context.Context) error {
	for _, statement := range []string{
		"CREATE TABLE IF NOT EXISTS starts (n INT)",
		"INSERT INTO starts VALUES (1)",
		"CREATE TABLE IF NOT EXISTS stock (sku VARCHAR(40) PRIMARY KEY, units INT)",
		"UPDATE stock SET units = COALESCE(units, 0)",
		"CREATE TABLE IF NOT EXISTS inbox (id VARCHAR(200) PRIMARY KEY)",
	} {
		if _, err := w.db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func (w ownWorker) done(ctx context.Context, id string, payload []byte) bool {
	return w.handle(ctx, &yekbar.Message{ID: id, Payload: payload}) == nil
}

// pull fails if its stream or its consumer exists with other settings.
func (w ownWorker) pull(ctx context.Context, nc *nats.Conn) error {
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: w.name, Subjects: []string{w.name + ".>"}})
	if err != nil {
		return err
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "inventory"})
	if err != nil {
		return err
	}
	running, err := consumer.Consume(func(m jetstream.Msg) {
		if w.done(ctx, m.Headers().Get(nats.MsgIdHdr), m.Data()) {
			_ = m.Ack()
		} else {
			_ = m.Nak()
		}
	})
	if err == nil {
		<-running.Closed()
	}
	return err
}

// push finds its stream by the subject. It gets no message that is older than its consumer.
func (w ownWorker) push(ctx context.Context, nc *nats.Conn) error {
	js, err := nc.JetStream()
	if err != nil {
		return err
	}
	messages := make(chan *nats.Msg, 64)
	if _, err := js.ChanSubscribe(w.name+".placed", messages, nats.Durable("inventory"), nats.DeliverNew()); err != nil {
		return err
	}
	for m := range messages {
		if w.done(ctx, m.Header.Get(nats.MsgIdHdr), m.Data) {
			_ = m.Ack()
		} else {
			_ = m.Nak()
		}
	}
	return nil
}

// kafka begins at the end of a partition without an offset, as Java's client does.
func (w ownWorker) kafka(ctx context.Context, createsTopic bool) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("BROKER_HOSTS")), kgo.ConsumerGroup(w.name+"-inventory"),
		kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		return err
	}
	if createsTopic {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, 3, 1, nil, w.name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	client.AddConsumeTopics(w.name)
	for {
		for r := range client.PollFetches(ctx).RecordsAll() {
			for _, h := range r.Headers {
				if h.Key == "ce_id" && !w.done(ctx, string(h.Value), r.Value) {
					return errors.New("the message has failed")
				}
			}
			if err := client.CommitRecords(ctx, r); err != nil {
				return err
			}
		}
	}
}

func (w ownWorker) rabbit(ctx context.Context, autoDelete bool) error {
	conn, err := amqp.Dial(os.Getenv("BROKER_URL"))
	if err != nil {
		return err
	}
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err := channel.QueueDeclare(w.name, true, autoDelete, false, false, amqp.Table{"x-max-priority": 3}); err != nil {
		return err
	}
	deliveries, err := channel.Consume(w.name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for d := range deliveries {
		if w.done(ctx, d.MessageId, d.Body) {
			_ = d.Ack(false)
		} else {
			_ = d.Nack(false, true)
		}
	}
	return nil
}
