// Package sqs_test tests sqsbroker with a server that speaks the protocol of SQS.
package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) {
	// Even if a test forgets to set credentials, the SDK must not ask the machine's
	// metadata service.
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	os.Exit(brokersuite.Main(m, open))
}

// connect returns a client of a server.
func connect(server string) *sqs.Client {
	return sqs.New(sqs.Options{
		Region:       "us-east-1",
		BaseEndpoint: aws.String("http://" + strings.TrimPrefix(server, "sqs+http://")),
		Credentials:  credentials.NewStaticCredentialsProvider("ada", "lovelace", ""),
	})
}

// shortLease is for tests that wait until a lease has ended.
const shortLease = 3 * time.Second

// A queue is a new queue on a server.
type queue struct {
	client *sqs.Client
	config sqsbroker.SourceConfig
	name   string
	lease  time.Duration
}

// suffixes are the ends of the names of standard and FIFO queues.
var suffixes = map[string]string{"standard": "", "FIFO": ".fifo"}

// forEachKind runs a test with a queue of each kind. The short tests use only
// standard queues.
func forEachKind(t *testing.T, run func(t *testing.T, suffix string)) {
	for name, suffix := range suffixes {
		t.Run(name, func(t *testing.T) {
			if suffix != "" {
				servers.Long(t)
			}
			run(t, suffix)
		})
	}
}

func newQueue(t testing.TB, server, suffix string, c sqsbroker.QueueConfig) *queue {
	t.Helper()
	q := &queue{client: connect(server), name: servers.UniqueName("orders") + suffix}
	q.config = sqsbroker.SourceConfig{Queue: q.name, Wait: time.Second}
	c.Name = q.name
	if c.Visibility == 0 {
		c.Visibility = servers.LongLease
	}
	q.lease = servers.Lease(t, c.Visibility)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 2 { // the second call finds the existing queue
		if err := sqsbroker.EnsureQueue(ctx, q.client, c); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := q.client.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: q.url(t)}); err != nil {
			t.Errorf("delete the test's queue: %v", err)
		}
	})
	return q
}

func (q *queue) url(t testing.TB) *string {
	t.Helper()
	out, err := q.client.GetQueueUrl(context.Background(), &sqs.GetQueueUrlInput{QueueName: &q.name})
	if err != nil {
		t.Fatal(err)
	}
	return out.QueueUrl
}

func (q *queue) source(t testing.TB) *sqsbroker.Source {
	t.Helper()
	s, err := sqsbroker.NewSource(t.Context(), q.client, q.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, s) })
	return s
}

func (q *queue) publish(t testing.TB, ms ...*yekbar.Message) {
	t.Helper()
	p, err := sqsbroker.NewPublisher(t.Context(), q.client, sqsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range ms {
		m.Topic = q.name
	}
	if err := p.Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

func messages(n int) []*yekbar.Message {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Payload: []byte("x")}
	}
	return ms
}

// count returns how many messages are in the queue, as VISIBLE+INVISIBLE.
func (q *queue) count(t testing.TB) string {
	t.Helper()
	out, err := q.client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: q.url(t), AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameAll}})
	if err != nil {
		t.Fatal(err)
	}
	return out.Attributes["ApproximateNumberOfMessages"] + "+" + out.Attributes["ApproximateNumberOfMessagesNotVisible"]
}

// fixture is the queue for brokertest.
func (q *queue) fixture(t testing.TB) *brokertest.Fixture {
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) { return sqsbroker.NewSource(ctx, q.client, q.config) },
		Publisher: func(ctx context.Context) (broker.Publisher, error) {
			return sqsbroker.NewPublisher(ctx, q.client, sqsbroker.PublisherConfig{Queue: q.name})
		},
		Topic:      q.name,
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			in := &sqs.SendMessageInput{
				QueueUrl: q.url(t), MessageBody: aws.String("{bad"),
				MessageAttributes: map[string]types.MessageAttributeValue{
					"content-type": {DataType: aws.String("String"), StringValue: aws.String("application/cloudevents+json")},
				},
			}
			if strings.HasSuffix(q.name, ".fifo") {
				in.MessageGroupId, in.MessageDeduplicationId = aws.String("g"), aws.String(servers.UniqueName("d"))
			}
			_, err := q.client.SendMessage(ctx, in)
			return []byte("{bad"), err
		},
		Recreate: func(ctx context.Context) error {
			_, err := q.client.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: q.url(t)})
			return errors.Join(err, sqsbroker.EnsureQueue(ctx, q.client, sqsbroker.QueueConfig{Name: q.name, Visibility: q.lease}))
		},
		HeaderValues: [][]byte{{0xff, 0, 1}, []byte("é\r\n"), []byte(" a  b: c%41 "), []byte("base64:x"), []byte("\x01<&>")},
		AcksSurvive:  true,
	}
}
