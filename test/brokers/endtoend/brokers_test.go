package endtoend

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver for the queue table
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

// prefetch is how many unsettled deliveries the bare loop and the workers have at most.
const prefetch = 1024

// A target is a broker, or one way to use a broker.
type target struct {
	name     string
	messages int          // how many messages a measurement takes
	server   servers.Kind // KindPostgreSQL: the server of the claims; "": none
	// open creates an empty subscription with this name on the server.
	open func(ctx context.Context, server, name string) (*subscription, error)
	// live says that the broker stores no messages, so they are published while
	// they are received.
	live bool
}

// A subscription is used for one measurement.
type subscription struct {
	source    broker.Source
	publisher broker.Publisher
	topic     string
}

func targets() []target {
	return []target{
		{name: "nats", messages: 20_000, server: servers.KindNATS, open: openNATS},
		{name: "kafka", messages: 20_000, server: servers.KindKafka, open: openKafka},
		{name: "rabbit-quorum", messages: 20_000, server: servers.KindRabbitMQ, open: openRabbit("quorum")},
		{name: "rabbit-classic", messages: 20_000, server: servers.KindRabbitMQ, open: openRabbit("classic")},
		{name: "redis", messages: 20_000, server: servers.KindRedis, open: openRedis},
		{name: "mqtt", messages: 20_000, server: servers.KindMosquitto, open: openMQTT(prefetch)},
		{name: "sqs-standard", messages: 2000, server: servers.KindElasticMQ, open: openSQS("")},
		{name: "sqs-fifo", messages: 2000, server: servers.KindElasticMQ, open: openSQS(".fifo")},
		{name: "sql", messages: 20_000, server: servers.KindPostgreSQL, open: openSQL},
		{name: "webhook", messages: 10_000, open: openWebhook, live: true},
	}
}

// opened makes a subscription from what OpenSource and OpenPublisher returned.
func opened[S broker.Source, P broker.Publisher](ctx context.Context, topic string, source S, sourceErr error, publisher P, publisherErr error) (*subscription, error) {
	err := errors.Join(sourceErr, publisherErr)
	if err == nil {
		return &subscription{source, publisher, topic}, nil
	}
	if sourceErr == nil {
		err = errors.Join(err, source.Close(ctx))
	}
	if publisherErr == nil {
		err = errors.Join(err, publisher.Close(ctx))
	}
	return nil, err
}

func openNATS(ctx context.Context, server, name string) (*subscription, error) {
	nc, err := natsbroker.Connect(server)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	if err := natsbroker.EnsureStream(ctx, js, jetstream.StreamConfig{Name: name, Subjects: []string{name}}); err != nil {
		return nil, err
	}
	s, sourceErr := natsbroker.OpenSource(ctx, fmt.Sprintf("%s/%s/bench?ensure=true&max_ack_pending=%d", server, name, 2*prefetch))
	p, publisherErr := natsbroker.OpenPublisher(ctx, server+"/"+name)
	return opened(ctx, name, s, sourceErr, p, publisherErr)
}

func openKafka(ctx context.Context, server, name string) (*subscription, error) {
	s, sourceErr := kafkabroker.OpenSource(ctx, server+"/"+name+"/"+name+"?ensure=true&partitions=4&replication=1")
	p, publisherErr := kafkabroker.OpenPublisher(ctx, server)
	return opened(ctx, name, s, sourceErr, p, publisherErr)
}

func openRabbit(kind string) func(ctx context.Context, server, name string) (*subscription, error) {
	return func(ctx context.Context, server, name string) (*subscription, error) {
		s, sourceErr := rabbitbroker.OpenSource(ctx, server+"?ensure=true&ack_timeout=none&type="+kind+"&queue="+name)
		p, publisherErr := rabbitbroker.OpenPublisher(ctx, server)
		return opened(ctx, name, s, sourceErr, p, publisherErr)
	}
}

func openRedis(ctx context.Context, server, name string) (*subscription, error) {
	s, sourceErr := redisbroker.OpenSource(ctx, server+"/"+name+"/bench?ensure=true")
	p, publisherErr := redisbroker.OpenPublisher(ctx, server)
	return opened(ctx, name, s, sourceErr, p, publisherErr)
}

func openMQTT(receiveMaximum int) func(ctx context.Context, server, name string) (*subscription, error) {
	return func(ctx context.Context, server, name string) (*subscription, error) {
		s, sourceErr := mqttbroker.OpenSource(ctx, fmt.Sprintf("%s/%s?client_id=%s&group=bench&receive_maximum=%d", server, name, name, receiveMaximum))
		p, publisherErr := mqttbroker.OpenPublisher(ctx, server)
		return opened(ctx, name, s, sourceErr, p, publisherErr)
	}
}

func openSQS(suffix string) func(ctx context.Context, server, name string) (*subscription, error) {
	return func(ctx context.Context, server, name string) (*subscription, error) {
		name += suffix
		host := strings.TrimPrefix(server, "sqs+http://")
		client := sqs.New(sqs.Options{
			Region: "us-east-1", BaseEndpoint: aws.String("http://" + host),
			Credentials: credentials.NewStaticCredentialsProvider("ada", "lovelace", ""),
		})
		if err := sqsbroker.EnsureQueue(ctx, client, sqsbroker.QueueConfig{Name: name}); err != nil {
			return nil, err
		}
		at := "sqs+http://ada:lovelace@" + host + "/" + name
		s, sourceErr := sqsbroker.OpenSource(ctx, at)
		p, publisherErr := sqsbroker.OpenPublisher(ctx, at)
		return opened(ctx, name, s, sourceErr, p, publisherErr)
	}
}

// openSQL creates a queue in the database that also has the claims.
func openSQL(ctx context.Context, database, name string) (*subscription, error) {
	separator := "?"
	if strings.Contains(database, "?") {
		separator = "&"
	}
	u, err := sqlbroker.ParseURL("sql:" + database + separator + "topic=" + name)
	if err != nil {
		return nil, err
	}
	db, err := sqlstore.Open("pgx", u.Database)
	if err != nil {
		return nil, err
	}
	b, err := sqlbroker.New(db, u.Dialect, u.Config)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s, sourceErr := sqlbroker.NewSource(ctx, b, u.Source)
	p, publisherErr := sqlbroker.NewPublisher(b, u.Publisher)
	sub, err := opened(ctx, name, s, sourceErr, p, publisherErr)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	sub.publisher = &owner{sub.publisher, db}
	return sub, nil
}

// An owner is a publisher that also closes its database. That works because a
// publisher is closed after its source.
type owner struct {
	broker.Publisher
	db interface{ Close() error }
}

func (o *owner) Close(ctx context.Context) error {
	return errors.Join(o.Publisher.Close(ctx), o.db.Close())
}

// openWebhook sends requests on enough connections to keep the worker busy.
func openWebhook(ctx context.Context, _, name string) (*subscription, error) {
	options := url.Values{"format": {"cloudevents"}, "unsigned": {"a benchmark on this machine"}, "queue_wait": {"30s"}, "wait": {"30s"}}
	s, err := webhook.OpenSource(ctx, "http://127.0.0.1:0/"+name+"?"+options.Encode())
	if err != nil {
		return nil, err
	}
	p, publisherErr := webhook.OpenPublisher(ctx, "http://"+s.Address()+"/"+name+"?format=cloudevents&concurrency=128&timeout=60s")
	return opened(ctx, name, s, nil, p, publisherErr)
}
