package commands

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A rewindable is a subscription whose broker can deliver acknowledged messages
// again.
type rewindable struct {
	url       string
	topic     string
	open      func(context.Context) (broker.Source, error)
	publisher broker.Publisher
}

var rewindables = []struct {
	name  string
	setUp func(t *testing.T, o *installation) rewindable
}{
	{"NATS", func(t *testing.T, _ *installation) rewindable {
		name := servers.UniqueName("orders")
		nc, err := natsbroker.Connect(servers.NATS(t))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		if err := natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: name, Subjects: []string{name}}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := js.DeleteStream(context.WithoutCancel(t.Context()), name); err != nil {
				t.Error(err)
			}
		})
		url := servers.NATS(t) + "/" + name + "/inventory"
		p, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
		if err != nil {
			t.Fatal(err)
		}
		return rewindable{url, name, func(ctx context.Context) (broker.Source, error) {
			return natsbroker.OpenSource(ctx, url+"?ensure=true")
		}, p}
	}},
	{"Kafka", func(t *testing.T, _ *installation) rewindable {
		name := servers.UniqueName("orders")
		url := servers.Kafka(t) + "/" + name + "/" + name
		open := func(ctx context.Context) (broker.Source, error) {
			return kafkabroker.OpenSource(ctx, url+"?session=6s&ensure=true&partitions=1")
		}
		p, err := kafkabroker.OpenPublisher(t.Context(), servers.Kafka(t))
		if err != nil {
			t.Fatal(err)
		}
		return rewindable{url, name, open, p}
	}},
	{"Redis", func(t *testing.T, _ *installation) rewindable {
		name := servers.UniqueName("orders")
		url := servers.Redis(t) + "/" + name + "/inventory"
		open := func(ctx context.Context) (broker.Source, error) {
			return redisbroker.OpenSource(ctx, url+"?ensure=true")
		}
		p, err := redisbroker.OpenPublisher(t.Context(), servers.Redis(t))
		if err != nil {
			t.Fatal(err)
		}
		return rewindable{url, name, open, p}
	}},
	{"SQL", func(t *testing.T, o *installation) rewindable {
		b, err := sqlbroker.New(o.db, schema.PostgreSQL, sqlbroker.Config{})
		if err != nil {
			t.Fatal(err)
		}
		open := func(ctx context.Context) (broker.Source, error) {
			return sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour})
		}
		p, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
		if err != nil {
			t.Fatal(err)
		}
		separator := "?"
		if strings.Contains(o.url, "?") {
			separator = "&"
		}
		return rewindable{"sql:" + o.url + separator + "topic=orders&keep=1h", "orders", open, p}
	}},
}

// TestOperatorsRewind has a database that lacks the last claims, as after a
// restore, and rewinds the broker.
func TestOperatorsRewind(t *testing.T) {
	for _, b := range rewindables {
		t.Run(b.name, func(t *testing.T) {
			o := onPostgreSQL.install(t)
			if err := o.store.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			o.rewind(b.setUp(t, o))
		})
	}
}

func (o *installation) rewind(b rewindable) {
	t, ctx := o.t, o.t.Context()
	fatal := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	source, err := b.open(ctx)
	fatal(err)
	fatal(whole.Backend(o.store).Register(ctx, storage.Registration{Consumer: "inventory", Subscription: source.Capabilities().Subscription}))
	var ms []*yekbar.Message
	for i := range 5 {
		ms = append(ms, &yekbar.Message{Topic: b.topic, ID: "m-" + strconv.Itoa(i), Payload: []byte(strconv.Itoa(i))})
	}
	fatal(b.publisher.Publish(ctx, ms))
	if got := takeAll(t, source, 2); got != "0 1" {
		t.Fatalf("delivered %s", got)
	}
	restored := o.positions(source)
	if got := takeAll(t, source, 3); got != "2 3 4" {
		t.Fatalf("delivered %s", got)
	}
	fatal(source.Close(ctx))
	args := []string{"rewind", "inventory", "--broker", b.url, "--reason", "restored", "--workers-stopped"}
	o.call(5, "use --to", args...)
	for partition, position := range restored {
		o.call(2, "no claim of an applied message", append(args, "--to", partition+"="+position)...)
	}
	fatal(whole.Backend(o.store).SavePositions(ctx, "inventory", restored))
	_, err = o.store.Attempt(ctx, []yekbar.Claim{{Consumer: "inventory", MessageID: "m-0"}, {Consumer: "inventory", MessageID: "m-1"}}, func(context.Context, *sql.Tx, []int) error { return nil })
	fatal(err)
	o.call(1, "the database was restored to an earlier moment", "doctor", "--json", "--broker", b.url)
	o.call(0, "would be rewound from", append(args, "--dry-run")...)
	for partition, position := range restored {
		o.call(2, "that would skip messages", append(args, "--to", partition+"=9"+position)...)
		o.call(0, partition+" rewound from", args...)
	}
	o.call(0, "nothing to do", args...)
	o.call(0, "rewind inventory", "audit")
	// The exit status is 1 because the test server doesn't fsync.
	o.call(1, "the acknowledged messages have claims", "doctor", "--json", "--broker", b.url, "--consumer", "inventory", "--retention", "2160h")
	source, err = b.open(ctx)
	fatal(err)
	if got := takeAll(t, source, 3); got != "2 3 4" {
		t.Errorf("delivered %s after the rewind", got)
	}
	fatal(source.Close(ctx), b.publisher.Close(ctx))
}

// positions returns the broker's position for the messages that were
// acknowledged so far.
func (o *installation) positions(source broker.Source) map[string]string {
	o.t.Helper()
	positioner, ok := source.(broker.Positioner)
	if !ok {
		o.t.Fatal("it has no positions")
	}
	at, err := positioner.Positions(o.t.Context())
	// Kafka and NATS have a second entry, which identifies the log or stream of
	// the position. Earlier releases saved none.
	maps.DeleteFunc(at, func(partition, _ string) bool {
		return strings.HasSuffix(partition, "/log") || strings.HasSuffix(partition, " created")
	})
	if err != nil || len(at) != 1 {
		o.t.Fatalf("positions %v: %v", at, err)
	}
	return at
}

// takeAll receives and acknowledges n messages, and returns their payloads.
func takeAll(t *testing.T, source broker.Source, n int) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var got []string
	for len(got) < n {
		ds, err := source.Receive(ctx, n-len(got))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range ds {
			m, err := d.Message()
			if err == nil {
				err = d.Ack(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(m.Payload))
		}
	}
	return strings.Join(got, " ")
}

// For brokers that can't rewind, the program says what to do instead.
func TestOperatorsCannotRewind(t *testing.T) {
	o := onPostgreSQL.install(t)
	if err := o.store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	urls := map[string]string{
		"amqp://ada:s3cr3t@127.0.0.1:1?queue=orders": "publish again", "mqtt://127.0.0.1:1/orders?client_id=a&group=g": "publish again",
		"sqs+http://key:s3cr3t@127.0.0.1:1/orders": "send again", "http://127.0.0.1:1/orders": "ask the sender",
	}
	for _, url := range slices.Sorted(maps.Keys(urls)) {
		o.call(2, urls[url], "rewind", "inventory", "--broker", url, "--reason", "restored")
	}
	name := servers.UniqueName("orders")
	url := servers.RabbitMQ(t) + "?queue=" + name
	// The doctor doesn't create the queue, although the URL has ensure=true.
	made := url + "&ensure=true&arguments=x-expires:60000"
	o.call(1, "no queue", "doctor", "--broker", made)
	queue, err := rabbitbroker.OpenSource(t.Context(), made)
	if err == nil {
		err = queue.Close(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	o.call(1, "publish again what was sent since", "doctor", "--json", "--broker", made)
	o.call(1, "ask the sender", "doctor", "--json", "--broker", "http://127.0.0.1:1/orders")
	o.call(1, "publish again", "doctor", "--json", "--broker", servers.Mosquitto(t)+"/"+name+"?client_id="+name+"&session_expiry=1s")
	url = strings.Replace(servers.ElasticMQ(t), "://", "://key:s3cr3t@", 1) + "/" + name
	client, done, err := sqsbroker.Client(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	if err := sqsbroker.EnsureQueue(t.Context(), client, sqsbroker.QueueConfig{Name: name}); err != nil {
		t.Fatal(err)
	}
	o.call(1, "send again", "doctor", "--json", "--broker", url)
}
