package sqs_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func open(ctx context.Context, url string) (broker.Source, error) {
	return sqsbroker.OpenSource(ctx, url)
}

// processLease is long enough for a server in a JVM while other tests use the
// processor.
const processLease = 4 * time.Second

// TestProcesses runs the suite with processes that are killed. It restarts the
// server less often than other adapters' tests do; TestTwentyRestarts makes up for
// that.
func TestProcesses(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, suffix string) {
		brokersuite.Run(t, brokersuite.Fixture{
			Shared: servers.ElasticMQ,
			Start:  func(t testing.TB) *servers.Server { return servers.StartElasticMQ(t, servers.Options{}) },
			Prepare: func(t testing.TB, server string) brokersuite.Subscription {
				s := prepare(t, server, suffix, sqsbroker.QueueConfig{})
				if server != servers.ElasticMQ(t) { // it will restart
					s.SourceURL = sourceURL(hideRestoring(t, server), s.Topic)
				}
				return s
			},
			Lease:    processLease,
			Restarts: 5, // a JVM takes seconds for each
		})
	})
}

// TestProcessesWithRedrivePolicy has a queue that gives a message up after 10 deliveries.
// A lower limit leaves too few tries here: ElasticMQ also delivers to the waiting request of a
// killed process, and counts that.
func TestProcessesWithRedrivePolicy(t *testing.T) {
	servers.Long(t)
	brokersuite.Run(t, brokersuite.Fixture{
		Shared: servers.ElasticMQ,
		Prepare: func(t testing.TB, server string) brokersuite.Subscription {
			dead := newQueue(t, server, "", sqsbroker.QueueConfig{})
			return prepare(t, server, "", sqsbroker.QueueConfig{DeadLetter: dead.name, MaxReceiveCount: 10})
		},
		Lease: processLease,
	})
}

func sourceURL(server, queue string) string {
	scheme, host, _ := strings.Cut(server, "://")
	return fmt.Sprintf("%s://ada:lovelace@%s/%s?wait=1s&visibility=%v", scheme, host, queue, processLease)
}

func prepare(t testing.TB, server, suffix string, c sqsbroker.QueueConfig) brokersuite.Subscription {
	t.Helper()
	c.Visibility = processLease
	q := newQueue(t, server, suffix, c)
	p, err := sqsbroker.NewPublisher(t.Context(), q.client, sqsbroker.PublisherConfig{AcceptRepeats: true})
	if err != nil {
		t.Fatal(err)
	}
	return brokersuite.Subscription{
		SourceURL: sourceURL(server, q.name),
		Publisher: p, Topic: q.name,
		Left: func(ctx context.Context) (n int, err error) {
			counts := []types.QueueAttributeName{types.QueueAttributeNameApproximateNumberOfMessages, types.QueueAttributeNameApproximateNumberOfMessagesNotVisible}
			out, err := q.client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: q.url(t), AttributeNames: counts})
			if err != nil {
				return 0, err
			}
			for _, name := range counts {
				k, err := strconv.Atoi(out.Attributes[string(name)])
				if err != nil {
					return 0, err
				}
				n += k
			}
			return n, nil
		},
	}
}
