package proof_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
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
	case "Kafka", "Kafka topic", "Kafka auto-commit", "Kafka goes on":
		return w.kafka(ctx, style)
	case "Redis", "Redis without taking over":
		return w.redis(ctx, style == "Redis")
	case "SQS":
		return w.sqs(ctx)
	case "endpoint":
		return w.endpoint()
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
func (w ownWorker) kafka(ctx context.Context, style string) error {
	commits := kgo.DisableAutoCommit()
	if style == "Kafka auto-commit" {
		commits = kgo.GreedyAutoCommit() // every 5 s, of all that was polled: the default of librdkafka
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("BROKER_HOSTS")), kgo.ConsumerGroup(w.name+"-inventory"),
		commits, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		return err
	}
	if style == "Kafka topic" {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, 3, 1, nil, w.name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	client.AddConsumeTopics(w.name)
	for {
		for r := range client.PollFetches(ctx).RecordsAll() {
			id := r.Headers[slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "ce_id" })].Value
			switch done := w.done(ctx, string(id), r.Value); {
			case !done && style != "Kafka goes on":
				return errors.New("the message has failed")
			case done && style != "Kafka auto-commit":
				if err := client.CommitRecords(ctx, r); err != nil {
					return err
				}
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

// redis leaves a failed entry pending. It takes entries over after five minutes, or never.
func (w ownWorker) redis(ctx context.Context, takesOver bool) error {
	options, err := redis.ParseURL(os.Getenv("BROKER_URL"))
	if err != nil {
		return err
	}
	client, consumer := redis.NewClient(options), rand.Text()
	_ = client.XGroupCreateMkStream(ctx, w.name, "inventory", "$") // it fails if the group exists
	for {
		var entries []redis.XMessage
		read, err := client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "inventory", Consumer: consumer, Streams: []string{w.name, ">"}, Block: 200 * time.Millisecond}).Result()
		switch {
		case err == nil:
			entries = read[0].Messages
		case !errors.Is(err, redis.Nil):
			return err
		case takesOver:
			claim := &redis.XAutoClaimArgs{Stream: w.name, Group: "inventory", Consumer: consumer, MinIdle: 5 * time.Minute, Start: "0"}
			if entries, _, err = client.XAutoClaim(ctx, claim).Result(); err != nil {
				return err
			}
		}
		for _, e := range entries {
			if w.done(ctx, fmt.Sprint(e.Values["ce-id"]), fmt.Append(nil, e.Values["data"])) {
				client.XAck(ctx, w.name, "inventory", e.ID)
			}
		}
	}
}

// sqs creates its queue, and leaves a failed message to the visibility timeout. RETRY_AFTER
// replaces that of the queue.
func (w ownWorker) sqs(ctx context.Context) error {
	client := sqs.New(sqs.Options{Region: os.Getenv("AWS_REGION"), BaseEndpoint: new(os.Getenv("AWS_ENDPOINT_URL_SQS"))})
	queue, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &w.name, Attributes: map[string]string{"VisibilityTimeout": "4"}})
	if err != nil {
		return err
	}
	for {
		got, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
			QueueUrl: queue.QueueUrl, WaitTimeSeconds: 20, MessageAttributeNames: []string{"All"},
			VisibilityTimeout: int32(durationOf("RETRY_AFTER").Seconds()),
		})
		if err != nil {
			return err
		}
		for _, m := range got.Messages {
			if w.done(ctx, *m.MessageAttributes["ce-id"].StringValue, []byte(*m.Body)) {
				_, _ = client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: queue.QueueUrl, ReceiptHandle: m.ReceiptHandle})
			}
		}
	}
}

// endpoint takes events of Stripe, and checks no signature.
func (w ownWorker) endpoint() error {
	http.HandleFunc("POST /hooks/stripe/{$}", func(answer http.ResponseWriter, r *http.Request) {
		var event struct{ ID string }
		body, _ := io.ReadAll(r.Body)
		err := json.Unmarshal(body, &event)
		if w.kind == "knows a message by its body" {
			event.ID = fmt.Sprintf("%x", sha256.Sum256(body))
		}
		if err != nil || !w.done(r.Context(), event.ID, body) {
			answer.WriteHeader(http.StatusInternalServerError)
		}
	})
	return (&http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), ReadHeaderTimeout: time.Minute}).ListenAndServe()
}
