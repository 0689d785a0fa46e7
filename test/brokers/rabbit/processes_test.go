package rabbit_test

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) {
	os.Exit(brokersuite.Main(m, func(ctx context.Context, url string) (broker.Source, error) {
		return rabbitbroker.OpenSource(ctx, url)
	}))
}

// TestProcesses restarts the server less often than the tests of other adapters do,
// because a restart takes seconds. TestReconnect breaks the connection 20 times.
func TestProcesses(t *testing.T) { brokersuite.Run(t, processesFixture()) }

func TestTimersWaitForALongBacklog(t *testing.T) {
	servers.Long(t)
	brokersuite.RunLongBacklog(t, processesFixture())
}

func processesFixture() brokersuite.Fixture {
	return brokersuite.Fixture{
		Shared: servers.RabbitMQ,
		Start:  func(t testing.TB) *servers.Server { return servers.StartRabbitMQ(t, servers.Options{}) },
		Prepare: func(t testing.TB, server string) brokersuite.Subscription {
			s := subscribe(t, server, rabbitbroker.SourceConfig{})
			count := func(of func(amqp.Queue) int) func(context.Context) (int, error) {
				return func(context.Context) (n int, err error) {
					err = onChannel(server, func(ch *amqp.Channel) error {
						q, err := ch.QueueDeclarePassive(s.topic, true, false, false, false, nil)
						n = of(q)
						return err
					})
					return n, err
				}
			}
			p, err := rabbitbroker.NewPublisher(t.Context(), rabbitbroker.PublisherConfig{Connection: s.config.Connection})
			if err != nil {
				t.Fatal(err)
			}
			return brokersuite.Subscription{
				// The suite can't wait for the default timeout of half an hour.
				SourceURL: fmt.Sprintf("%s?queue=%s&heartbeat=2s&ack_timeout=none", server, url.QueryEscape(s.topic)),
				Publisher: p, Topic: s.topic,
				Consumers: count(func(q amqp.Queue) int { return q.Consumers }),
			}
		},
		Lease:        2 * time.Second, // until the server notices missing heartbeats
		Ordered:      "RabbitMQ 3.10 saves the list of its quorum queues only from time to time",
		Restarts:     5,
		CountsUnsent: "a quorum queue takes back what is on its way to a cancelled consumer",
	}
}
