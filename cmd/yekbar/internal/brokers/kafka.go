package brokers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

var kafkaKind = &kind{
	name:          "Kafka",
	schemes:       []string{"kafka", "kafkas", "kafka+tls"},
	subscription:  "kafka://HOST:PORT/TOPIC/GROUP",
	server:        "kafka://HOST:PORT",
	open:          openKafka,
	makeQueue:     makeKafkaQueue,
	ensureOptions: []string{"partitions", "replication"},
}

// kafkaSession is the shortest session timeout that brokers allow by default.
const kafkaSession = 6 * time.Second

// openKafka sends all connections to via, if it is not empty. That needs a
// dialer, because Kafka's brokers tell their clients which addresses to connect
// to.
func openKafka(ctx context.Context, rawURL, via string) (broker.Source, error) {
	if via == "" {
		return kafkabroker.OpenSource(ctx, rawURL)
	}
	return kafkabroker.OpenSourceWith(ctx, rawURL, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, via)
	}))
}

// awaitCoordinator waits until a broker coordinates the group. A new cluster
// chooses one only when it is first asked.
func awaitCoordinator(ctx context.Context, admin *kadm.Client, group string) error {
	err := repeat(ctx, kerr.IsRetriable, func() error { _, err := admin.FetchOffsets(ctx, group); return err })
	if err != nil {
		return fmt.Errorf("the group %s has no coordinator: %w", group, err)
	}
	return nil
}

// repeat calls try until its error is not one for which again returns true.
func repeat(ctx context.Context, again func(error) bool, try func() error) error {
	for {
		if err := try(); !again(err) || !wait.For(ctx, askAgain) {
			return err
		}
	}
}

func makeKafkaQueue(ctx context.Context, u *brokerurl.URL, run Run) (_ *Queue, err error) {
	if len(u.Path()) > 0 {
		u.Problem("use kafka://HOST:PORT, or kafkas://, without a path: the demo makes its own topic")
	}
	hosts := u.Hosts("9092")
	servers, options, err := kafkabroker.ClientOptions(u)
	if err != nil {
		return nil, err
	}
	topic, group := "yekbar-demo-"+run.Name, run.Group+"-"+run.Name
	err = kafkabroker.EnsureTopics(ctx, kafkabroker.TopicConfig{
		Brokers: servers, Topics: []string{topic}, Partitions: 2 * run.Workers, Options: options,
		Settings: map[string]string{"retention.ms": strconv.FormatInt(run.Leftover.Milliseconds(), 10), "max.message.bytes": strconv.Itoa(max(run.MaxSize, 1<<20))},
	})
	if err != nil {
		return nil, err
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(servers...), kgo.ClientID("yekbar demo"))...)
	if err != nil {
		return nil, err
	}
	admin := kadm.NewClient(client)
	if err := awaitCoordinator(ctx, admin, group); err != nil {
		client.Close()
		return nil, err
	}
	publisher, err := kafkabroker.NewPublisher(ctx, kafkabroker.PublisherConfig{Brokers: servers, Topics: []string{topic}, Timeout: 5 * time.Second, Options: options})
	if err != nil {
		client.Close()
		return nil, err
	}
	p := &Queue{
		Topic: topic, Publisher: publisher, PublisherURL: withPath(u.Raw(), topic), Undecodable: makeUndecodable("content-type"),
		Source: func(n int, via []string) (string, string) {
			rawURL := kafkaSource(u.Raw(), topic, group, n, run.Lease)
			if len(via) == 0 {
				return rawURL, ""
			}
			return rawURL, via[0]
		},
		Backlog: func(ctx context.Context) (Backlog, error) { return kafkaBacklog(ctx, admin, topic, group) },
		Remove: func(ctx context.Context) error {
			// This fails if the group still has members. Its offsets then
			// expire by themselves.
			_, _ = admin.DeleteGroup(ctx, group)
			return deleteTopic(ctx, admin, topic)
		},
		Close: func() error {
			client.Close()
			return nil
		},
	}
	if !u.Secure() && len(hosts) == 1 {
		p.Targets = hosts // with TLS, kafkabroker sets its own dialer
	}
	return p, nil
}

// kafkaSource returns the URL of worker number n. With a static member, a restarted worker
// causes no rebalance.
func kafkaSource(serverURL, topic, group string, n int, lease time.Duration) string {
	return withOptions(withPath(serverURL, topic, group), "session", kafkaSession.String(), "instance", fmt.Sprintf("worker-%d", n),
		"drain", lease.String(), "rebalance", (4 * lease).String())
}

func kafkaBacklog(ctx context.Context, admin *kadm.Client, topic, group string) (Backlog, error) {
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return Backlog{}, err
	}
	done, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		return Backlog{}, err
	}
	b := Backlog{Whole: true}
	var errs []error
	ends.Each(func(o kadm.ListedOffset) {
		committed, ok := done.Lookup(o.Topic, o.Partition)
		errs = append(errs, o.Err)
		if !ok {
			committed.At = 0
		}
		b.Waiting += uint64(max(o.Offset-committed.At, 0))
	})
	return b, errors.Join(errs...)
}

func deleteTopic(ctx context.Context, admin *kadm.Client, topic string) error {
	if _, err := admin.DeleteTopic(ctx, topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("can't delete the topic %s; delete it with kafka-topics.sh --delete --topic %[1]s: %w", topic, err)
	}
	return nil
}
