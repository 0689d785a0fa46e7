package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/service"
)

// queueTable stands for a broker's URL if the messages go through the shop's database.
const queueTable = "table"

// A brokerLink connects a process to its broker.
type brokerLink struct {
	source    broker.Source
	publisher broker.Publisher
	client    io.Closer // nil if the source and the publisher have opened their own
}

// openBroker connects as the broker's page in the manual does. The URL of a cluster lists its
// nodes with commas, and each node gets a copy of the messages.
func (s *shop[Tx]) openBroker(ctx context.Context, app *service.Service[Tx]) (link brokerLink, err error) {
	scheme, hosts, _ := strings.Cut(s.Broker, "://")
	nodes := strings.Split(hosts, ",")
	with := func(format string, args ...any) string { return s.Broker + fmt.Sprintf(format, args...) }

	switch scheme {
	case "nats":
		from := with("/%s/%s?ensure=true&stream_subjects=%s&stream_max_age=24h&stream_replicas=%d", streamName, consumerName, topic, len(nodes))
		link.source = service.OpenSource(ctx, app, natsbroker.OpenSource, from)
		link.publisher = service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, s.Broker)

	case "kafka":
		from := with("/%s/%s?ensure=true&partitions=3&replication=%d", topic, consumerName, len(nodes))
		link.source = service.OpenSource(ctx, app, kafkabroker.OpenSource, from)
		link.publisher = service.OpenPublisher(ctx, app, kafkabroker.OpenPublisher, s.Broker)

	case "amqp":
		from := with("?exchange=shop&queue=%s&keys=%s&ensure=true", consumerName, topic)
		link.source = service.OpenSource(ctx, app, rabbitbroker.OpenSource, from)
		link.publisher = service.OpenPublisher(ctx, app, rabbitbroker.OpenPublisher, with("?exchange=shop"))

	case "mqtt":
		from := with("/%s?group=%s&client_id=%s", topic, consumerName, s.Name)
		link.source = service.OpenSource(ctx, app, mqttbroker.OpenSource, from)
		link.publisher = service.OpenPublisher(ctx, app, mqttbroker.OpenPublisher, s.Broker)

	case "sqs+http":
		link.source = service.OpenSource(ctx, app, sqsbroker.OpenSource, with("/%s", topic))
		link.publisher = service.OpenPublisher(ctx, app, sqsbroker.OpenPublisher, with("/%s", topic))

	case "redis":
		if len(nodes) > 1 {
			return openRedisCluster(ctx, app, nodes), nil
		}
		link.source = service.OpenSource(ctx, app, redisbroker.OpenSource, with("/%s/%s?ensure=true", topic, consumerName))
		link.publisher = service.OpenPublisher(ctx, app, redisbroker.OpenPublisher, s.Broker)

	case queueTable:
		return s.openQueueTable(ctx, app)

	default:
		return link, fmt.Errorf("the shop knows no broker with the scheme %q", scheme)
	}
	return link, nil
}

func openRedisCluster[Tx any](ctx context.Context, app *service.Service[Tx], nodes []string) brokerLink {
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes})
	group := redisbroker.SourceConfig{Stream: topic, Group: consumerName}
	app.Check(redisbroker.EnsureGroup(ctx, cluster, group))
	return brokerLink{
		source:    app.Source(redisbroker.NewSource(ctx, cluster, group)),
		publisher: app.Publisher(redisbroker.NewPublisher(ctx, cluster, redisbroker.PublisherConfig{})),
		client:    cluster,
	}
}

func (s *shop[Tx]) openQueueTable(ctx context.Context, app *service.Service[Tx]) (brokerLink, error) {
	db, err := openSQL(cmp.Or(s.Driver, pgxDriver), s.Database, 4)
	if err != nil {
		return brokerLink{}, err
	}
	queues, err := sqlbroker.New(db, dialectOf(s.Driver), sqlbroker.Config{})
	if err != nil {
		return brokerLink{}, errors.Join(err, db.Close())
	}
	return brokerLink{
		source:    app.Source(sqlbroker.NewSource(ctx, queues, sqlbroker.SourceConfig{Queue: topic})),
		publisher: app.Publisher(sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{})),
		client:    db,
	}, nil
}
