package senders

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const secret = "an example, and not a real secret"

func TestMain(m *testing.M) {
	for name, value := range map[string]string{
		"STRIPE_SECRET": secret, "SHOPIFY_SECRET": secret, "SVIX_SECRET": "whsec_" + base64.StdEncoding.EncodeToString([]byte(secret)),
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		must.Get(0, os.Setenv(name, value))
	}
	os.Exit(servers.Main(m))
}

type example func(context.Context, *service.Service[*memstore.Tx], string, yekbar.Handler[*memstore.Tx])

// A site runs an example. The first attempt of each message fails after its write, and the
// message is parked. So it is applied from the database, without its delivery.
type site struct {
	t      *testing.T
	store  *memtest.Store
	app    *service.Service[*memstore.Tx]
	failed sync.Map // by ID
}

func start(t *testing.T, e example, url string) *site {
	s := &site{t: t, store: memtest.New()}
	s.app = service.New(s.store, service.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	e(t.Context(), s.app, url, s.handle)
	run(t, s.app)
	return s
}

// run runs a service until the test ends.
func run[Tx any](t *testing.T, app *service.Service[Tx]) {
	if err := app.Err(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- app.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func (s *site) handle(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	log, _ := tx.Get("log" + m.OrderingKey)
	err := tx.Put("log"+m.OrderingKey, append(log, " "+m.Type...))
	cause, _ := yekbar.CauseFrom(ctx)
	if _, again := s.failed.LoadOrStore(cause.MessageID, true); !again {
		return yekbar.RetryAfter(errors.New("the first attempt fails"), 6*time.Second)
	}
	return err
}

// wait returns when so many deliveries are acknowledged, and no message is parked. Exactly one
// must be dead: the last of each test reuses an ID.
func (s *site) wait(deliveries int64) {
	await.Success(s.t, func() error {
		acked := s.app.Workers()[0].Stats().Acked
		var reasons []string
		for h, err := range s.store.Held(s.t.Context(), yekbar.HeldFilter{}) {
			reasons = append(reasons, must.Get(h, err).Reason)
		}
		if acked < deliveries || !slices.Equal(reasons, []string{yekbar.ReasonConflict}) {
			return fmt.Errorf("%d of %d deliveries are acknowledged; held are %q, want one conflict", acked, deliveries, reasons)
		}
		return nil
	})
}

// wantTypes compares the types of the messages that took effect. Without a key, they are sorted.
func (s *site) wantTypes(key string, want ...string) {
	s.t.Helper()
	log, _ := s.store.Get("log" + key)
	got := strings.Fields(string(log))
	if key == "" {
		slices.Sort(got)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("key %q: applied %q, want %q", key, got, want)
	}
}

// awaitAcks keeps the next message from overtaking the others.
func (s *site) awaitAcks(n int64) {
	await.True(s.t, time.Minute, "the deliveries are acknowledged", func() bool { return s.app.Workers()[0].Stats().Acked >= n })
}

func sign(parts ...string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(strings.Join(parts, ".")))
	return mac.Sum(nil)
}

func TestWebhooks(t *testing.T) {
	t.Parallel()
	encode := base64.StdEncoding.EncodeToString
	for name, c := range map[string]struct {
		example example
		body    string
		header  func(id, kind, now, body string) http.Header
	}{
		"Stripe": {stripe[*memstore.Tx], `{"id": "ID", "type": "TYPE", "pending_webhooks": TRY, "data": {"object": {"amount": CENTS}}}`,
			func(_, _, now, body string) http.Header {
				return http.Header{"Stripe-Signature": {fmt.Sprintf("t=%s,v1=%x", now, sign(now, body))}}
			}},
		"Svix": {svix[*memstore.Tx], `{"event_type": "TYPE", "data": {"credit": CENTS}}`,
			func(id, _, now, body string) http.Header {
				return http.Header{"Svix-Id": {id}, "Svix-Timestamp": {now}, "Svix-Signature": {"v1," + encode(sign(id, now, body))}}
			}},
		"Shopify": {shopify[*memstore.Tx], `{"id": 820982911946154508, "total_price": "CENTS"}`,
			func(id, kind, _, body string) http.Header {
				return http.Header{"X-Shopify-Webhook-Id": {id}, "X-Shopify-Event-Id": {"one action"}, "X-Shopify-Topic": {kind}, "X-Shopify-Hmac-Sha256": {encode(sign(body))}}
			}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := fmt.Sprintf("http://127.0.0.1:%d/hooks", must.Get(servers.FreePort()))
			s := start(t, c.example, url)
			for try, e := range [][3]string{{"e1", "created", "900"}, {"e2", "paid", "900"}, {"e1", "created", "900"}, {"e1", "created", "1"}} {
				body := strings.NewReplacer("ID", e[0], "TYPE", e[1], "CENTS", e[2], "TRY", fmt.Sprint(try)).Replace(c.body)
				await.Success(t, func() error {
					return post(t.Context(), url, c.header(e[0], e[1], fmt.Sprint(time.Now().Unix()), body), body)
				})
			}
			s.wait(4)
			s.wantTypes("", "created", "paid")
		})
	}
}

func post(ctx context.Context, url string, header http.Header, body string) error {
	request := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body)))
	request.Header, request.Close = header, true
	response, err := new(http.Transport).RoundTrip(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusNoContent {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

func TestMassTransit(t *testing.T) {
	t.Parallel()
	server, queue := servers.RabbitMQ(t), servers.UniqueName("billing")
	withContracts := func(ctx context.Context, app *service.Service[*memstore.Tx], url string, h yekbar.Handler[*memstore.Tx]) {
		massTransit(ctx, app, url, map[string]yekbar.Handler[*memstore.Tx]{
			"urn:message:Shop:Placed": h, "urn:message:Shop:IPaid": h, "": yekbar.Ignore[*memstore.Tx],
		})
	}
	s := start(t, withContracts, server+"?ensure=true&queue="+queue)
	connection := must.Get(amqp.Dial(server))
	defer func() { must.Succeed(t, connection.Close()) }()
	channel := must.Get(connection.Channel())
	send := func(id int, kind string, cents, try int) {
		must.Succeed(t, channel.PublishWithContext(t.Context(), "", queue, false, false, amqp.Publishing{
			ContentType: "application/vnd.masstransit+json",
			Body: fmt.Appendf(nil, `{"messageId": "5b0c0000-11aa-22bb-33cc-08de0000000%d", "messageType": ["urn:message:Shop:%s", "urn:message:Shop:I%[2]s"],
				"message": {"cents": %d}, "sentTime": "2026-05-04T12:00:0%[4]dZ", "conversationId": "c%[4]d", "sourceAddress": "rabbitmq://shop/bus%[4]d",
				"expirationTime": null, "headers": {"MT-Activity-Id": "%[4]d"}, "host": {"processId": %[4]d}}`, id, kind, cents, try),
		}))
	}
	send(1, "Placed", 900, 1)
	send(2, "Paid", 900, 1)
	send(3, "Shipped", 900, 1)
	send(1, "Placed", 900, 2)
	s.awaitAcks(4)
	send(1, "Placed", 1, 1)
	s.wait(5)
	s.wantTypes("", "urn:message:Shop:IPaid", "urn:message:Shop:Placed")
}

func TestS3ThroughSNS(t *testing.T) {
	t.Parallel()
	host, name := strings.TrimPrefix(servers.ElasticMQ(t), "sqs+http://"), servers.UniqueName("uploads")
	client := sqs.New(sqs.Options{Region: "us-east-1", BaseEndpoint: aws.String("http://" + host), Credentials: credentials.NewStaticCredentialsProvider("key", "secret", "")})
	queue := must.Get(client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name}))
	s := start(t, s3, "sqs+http://key:secret@"+host+"/"+name)
	send := func(message string) {
		envelope := must.Get(json.Marshal(map[string]any{
			"Type": "Notification", "MessageId": servers.UniqueName("sns"), "TopicArn": "arn:aws:sns:eu-west-1:123456789012:uploads",
			"Message": message, "Timestamp": time.Now().UTC(),
		}))
		must.Get(client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: queue.QueueUrl, MessageBody: aws.String(string(envelope))}))
	}
	event := func(kind, key, sequencer string, size, try int) {
		send(fmt.Sprintf(`{"Records": [{"eventName": %q, "s3": {"bucket": {"name": "invoices"}, "object": {"key": %q, "sequencer": %q, "size": %d}},
			"eventTime": "2026-05-04T12:00:0%[5]d.000Z", "responseElements": {"x-amz-request-id": "%[5]d"}}]}`, kind, key, sequencer, size, try))
	}
	const put, remove = "ObjectCreated:Put", "ObjectRemoved:Delete"
	send(`{"Service": "Amazon S3", "Event": "s3:TestEvent", "Bucket": "invoices"}`)
	event(put, "2026/a.pdf", "0066A1", 900, 1)
	event(put, strings.Repeat("b", 1024), "0066A1", 900, 1)
	event(remove, "2026/a.pdf", "0066A2", 0, 1)
	event(put, "2026/a.pdf", "0066A1", 900, 2)
	s.awaitAcks(5)
	event(put, "2026/a.pdf", "0066A1", 1, 1)
	s.wait(6)
	s.wantTypes("", put, put, remove)
}

func TestDebezium(t *testing.T) {
	t.Parallel()
	server, topic := servers.Kafka(t), servers.UniqueName("customers")
	pool := must.Get(pgxstore.Open(t.Context(), drivers.MigratedPostgreSQL(t)))
	t.Cleanup(pool.Close)
	must.Get(pool.Exec(t.Context(), "CREATE TABLE customers (id bigint PRIMARY KEY, city text)"))
	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	debezium(t.Context(), app, server+"/"+topic+"/"+topic+"?ensure=true&partitions=1", yekbar.JSON(copyCustomer))
	run(t, app)

	client := must.Get(kgo.NewClient(kgo.SeedBrokers(strings.Split(strings.TrimPrefix(server, "kafka://"), ",")...), kgo.DefaultProduceTopic(topic)))
	defer client.Close()
	send := func(row int, value []byte) {
		must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Key: fmt.Appendf(nil, `{"id":%d}`, row), Value: value}).FirstErr())
	}
	change := func(op string, row int, lsn, city string, try int) {
		before, after := "null", fmt.Sprintf(`{"id": %d, "city": %q, "default": %d}`, row, city, try)
		if op == "d" {
			before, after = after, before
		}
		send(row, fmt.Appendf(nil, `{"schema": {"type": "struct"}, "payload": {"before": %s, "after": %s, "op": %q,
			"source": {"lsn": %s, "version": "3.%[5]d"}, "transaction": null, "ts_ms": %[5]d, "ts_us": %[5]d000, "ts_ns": %[5]d000000}}`, before, after, op, lsn, try))
	}

	// All rows of a snapshot have one position. After a restart it begins again, at another one.
	change("r", 1, "90", "Tabriz", 1)
	change("r", 1, "100", "Tabriz", 2)
	change("r", 2, "100", "Shiraz", 2)

	// The connector sends changes again, and a column's default has changed meanwhile.
	for try := 3; try <= 4; try++ {
		change("d", 1, "200", "", try)
		send(1, nil)
		change("c", 1, "300", "Yazd", try)
	}

	// Two incremental snapshots, and a change behind one of them.
	change("r", 2, "null", "Shiraz", 5)
	change("r", 3, "null", "Qom", 5)
	change("u", 3, "400", "Kashan", 6)
	change("r", 2, "null", "Rasht", 7)

	// Without REPLICA IDENTITY FULL, an update lacks a large value that it hasn't changed.
	change("u", 3, "500", "__debezium_unavailable_value", 8)

	w := app.Workers()[0]
	await.True(t, time.Minute, "the deliveries are acknowledged", func() bool { return w.Stats().Acked >= 14 })
	var cities string
	must.Succeed(t, pool.QueryRow(t.Context(), "SELECT string_agg(city, ' ' ORDER BY id) FROM customers").Scan(&cities))
	if s := w.Stats(); cities != "Yazd Rasht Kashan" || s.Duplicates != 2 || s.SetAside > 0 {
		t.Errorf("the cities are %q, with %+v; want 2 duplicates and no dead letter", cities, s)
	}
}
