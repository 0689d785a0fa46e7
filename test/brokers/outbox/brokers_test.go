package outbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

// A site is a broker that a relay publishes to.
type site struct {
	name      string
	shared    func(testing.TB) string
	start     func(testing.TB) *servers.Server // a server that one test may stop; nil: there is none
	publisher func(ctx context.Context, url string) (broker.Publisher, error)
	// prepare creates a place on a server to publish to.
	prepare func(t testing.TB, server string) place
	// gently is why this server is shut down, while the others are killed.
	gently string
}

// A place is where the messages of a topic arrive.
type place struct {
	topic     string
	publisher string // its URL
	arrivals  *arrivals
}

func opening[P broker.Publisher](open func(context.Context, string) (P, error)) func(context.Context, string) (broker.Publisher, error) {
	return func(ctx context.Context, url string) (broker.Publisher, error) { return open(ctx, url) }
}

// reading reads the messages that arrive, through the adapter.
func reading[S broker.Source](t testing.TB, url string, open func(context.Context, string) (S, error)) *arrivals {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s, err := open(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	return receive(t, s)
}

var sites = []site{
	{
		name: "NATS", shared: servers.NATS, publisher: opening(natsbroker.OpenPublisher),
		start: func(t testing.TB) *servers.Server { return servers.StartNATS(t, servers.Options{}) },
		prepare: func(t testing.TB, server string) place {
			topic := servers.UniqueName("relayed")
			nc, err := natsbroker.Connect(server)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			js, err := jetstream.New(nc)
			if err == nil {
				err = natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
			}
			if err != nil {
				t.Fatal(err)
			}
			return place{topic, server + "/" + topic + "?accept_repeats=true", reading(t, server+"/"+topic+"/reader?ensure=true", natsbroker.OpenSource)}
		},
	},
	{
		name: "Kafka", shared: servers.Kafka, publisher: opening(kafkabroker.OpenPublisher),
		start: func(t testing.TB) *servers.Server { return servers.StartKafka(t, servers.Options{}) },
		prepare: func(t testing.TB, server string) place {
			topic := servers.UniqueName("relayed")
			return place{topic, server, reading(t, server+"/"+topic+"/reader?ensure=true&partitions=3&session=6s", kafkabroker.OpenSource)}
		},
	},
	{
		name: "RabbitMQ", shared: servers.RabbitMQ, publisher: opening(rabbitbroker.OpenPublisher),
		start: func(t testing.TB) *servers.Server { return servers.StartRabbitMQ(t, servers.Options{}) },
		prepare: func(t testing.TB, server string) place {
			topic := servers.UniqueName("relayed")
			return place{topic, server + "?max_message_size=1MiB", reading(t, server+"?ensure=true&single_active=true&queue="+url.QueryEscape(topic), rabbitbroker.OpenSource)}
		},
		gently: "RabbitMQ 3.10 writes only now and then which quorum queues there are",
	},
	{
		name: "Redis", shared: servers.Redis, publisher: opening(redisbroker.OpenPublisher),
		start: func(t testing.TB) *servers.Server { return servers.StartRedis(t, servers.Options{}) },
		prepare: func(t testing.TB, server string) place {
			topic := servers.UniqueName("relayed")
			return place{topic, server + "?max_size=1MiB", reading(t, server+"/"+topic+"/reader?ensure=true", redisbroker.OpenSource)}
		},
	},
	{
		name: "SQS FIFO", shared: servers.ElasticMQ, publisher: opening(sqsbroker.OpenPublisher),
		start:   func(t testing.TB) *servers.Server { return servers.StartElasticMQ(t, servers.Options{}) },
		prepare: prepareSQS,
	},
	{
		name: "MQTT", shared: servers.Mosquitto, publisher: opening(mqttbroker.OpenPublisher),
		start: func(t testing.TB) *servers.Server { return servers.StartMosquitto(t, servers.Options{}) },
		prepare: func(t testing.TB, server string) place {
			topic := servers.UniqueName("relayed")
			return place{topic, server + "?reconnect=50ms", reading(t, fmt.Sprintf("%s/%s?client_id=%[2]s&session_expiry=1h&reconnect=50ms", server, topic), mqttbroker.OpenSource)}
		},
		gently: "killed, Mosquitto loses what it had not yet written",
	},
	{
		name: "SQL", shared: servers.PostgreSQL, publisher: openSQLPublisher,
		start:   func(t testing.TB) *servers.Server { return servers.StartPostgreSQL(t, servers.Options{}) },
		prepare: prepareSQL,
	},
	{
		name: "HTTP", shared: func(testing.TB) string { return "" }, publisher: opening(webhook.OpenPublisher),
		prepare: func(t testing.TB, _ string) place {
			a := &arrivals{}
			server := httptest.NewServer(http.HandlerFunc(a.serve))
			t.Cleanup(server.Close)
			return place{"orders", server.URL + "/{topic}?format=cloudevents", a}
		},
	},
}

func siteNamed(name string) site {
	for _, s := range sites {
		if s.name == name {
			return s
		}
	}
	panic("no site " + name)
}

func prepareSQS(t testing.TB, server string) place {
	t.Helper()
	host := strings.TrimPrefix(server, "sqs+http://")
	client := sqs.New(sqs.Options{
		Region: "us-east-1", BaseEndpoint: aws.String("http://" + host),
		Credentials: credentials.NewStaticCredentialsProvider("ada", "lovelace", ""),
	})
	topic := servers.UniqueName("relayed") + ".fifo"
	if err := sqsbroker.EnsureQueue(t.Context(), client, sqsbroker.QueueConfig{Name: topic}); err != nil {
		t.Fatal(err)
	}
	queue := "sqs+http://ada:lovelace@" + host + "/" + topic
	source, err := sqsbroker.OpenSource(t.Context(), queue+"?wait=1s")
	if err != nil {
		t.Fatal(err)
	}
	// If ElasticMQ is killed while a consumer has a message, it forgets that the
	// message's group must wait. So the test reads only at the end.
	a := &arrivals{}
	a.begin = sync.OnceFunc(func() { a.from(t, source) })
	return place{topic, queue + "?accept_repeats=true", a}
}

func prepareSQL(t testing.TB, server string) place {
	t.Helper()
	db, err := sqlstore.Open("pgx", server)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // it may be closed already
	if err := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	b, err := sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := sqlbroker.NewSource(t.Context(), b, sqlbroker.SourceConfig{Queue: "relayed"})
	if err != nil {
		t.Fatal(err)
	}
	return place{"relayed", server, receive(t, s)}
}

// A sqlPublisher closes its database together with itself.
type sqlPublisher struct {
	*sqlbroker.Publisher
	close func() error
}

func (p sqlPublisher) Close(ctx context.Context) error {
	return errors.Join(p.Publisher.Close(ctx), p.close())
}

func openSQLPublisher(_ context.Context, url string) (broker.Publisher, error) {
	db, err := sqlstore.Open("pgx", url)
	if err != nil {
		return nil, err
	}
	b, err := sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	p, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return sqlPublisher{p, db.Close}, nil
}

// publisherTo opens a publisher in the test's process.
func (s site) publisherTo(t testing.TB, p place) broker.Publisher {
	t.Helper()
	pub, err := s.publisher(t.Context(), p.publisher)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = pub.Close(ctx) // its server may have been stopped
	})
	return pub
}
