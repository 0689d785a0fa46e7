package brokers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// longestPoll is how long a request for messages may stay open. It does so even if its worker
// is killed, and then hides the next message for the time of a lease.
const longestPoll = 20 * time.Second

type foreignSQS struct {
	*Foreign
	client     *sqs.Client
	address    *string   // the queue's URL; nil until the queue is found
	atTheStart []string  // the URLs of the server's queues
	goneAt     time.Time // when a worker last ended
	published  bool
}

func openForeignSQS(ctx context.Context, f *Foreign, run string) error {
	if f.url.Scheme() != "sqs+http" {
		return UsageError{errors.New("verify can't judge a worker on AWS, where a queue's counts may be a minute old: start ElasticMQ, and use sqs+http://HOST:PORT")}
	}
	q := &foreignSQS{Foreign: f}
	f.foreignQueue = q
	f.KeepsLeases = true
	f.Hosts = f.url.Hosts("80")
	f.Topic = cmp.Or(f.Topic, "yekbar-verify-"+run)

	// Without an access key, the SDK would look for the user's real one.
	queueURL := withPath(f.url.Raw(), f.Topic)
	if key, _, _ := f.url.Credentials(); key == "" { // Client reports the error
		queueURL = withOptions(queueURL, "username", "test", "password", "test")
	}
	client, done, err := sqsbroker.Client(ctx, queueURL)
	if err != nil {
		return UsageError{err}
	}
	q.client = client
	f.closes(func(context.Context) { done() })

	if err := q.find(ctx); err == nil {
		return exists(fmt.Sprintf("the queue %q", f.Topic))
	} else if !errors.As(err, new(MissingError)) {
		return err
	}
	q.atTheStart = q.queues(ctx)
	f.undo = append(f.undo, q.remove)
	if !f.workerCreates("queue") {
		err = sqsbroker.EnsureQueue(ctx, client, sqsbroker.QueueConfig{Name: f.Topic, Visibility: f.Lease, Retention: leftover})
		if err = cmp.Or(err, q.find(ctx)); err != nil {
			return err
		}
	}
	return q.setVariables(ctx)
}

// setVariables lets the SDKs of AWS connect to the same server as verify.
func (q *foreignSQS) setVariables(ctx context.Context) error {
	options := q.client.Options()
	login, err := options.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}
	q.Variables = map[string]string{
		"BROKER_URL":            *options.BaseEndpoint,
		"SQS_QUEUE_URL":         aws.ToString(q.address),
		"AWS_ENDPOINT_URL_SQS":  *options.BaseEndpoint,
		"AWS_REGION":            options.Region,
		"AWS_DEFAULT_REGION":    options.Region,
		"AWS_ACCESS_KEY_ID":     login.AccessKeyID,
		"AWS_SECRET_ACCESS_KEY": login.SecretAccessKey,
		"AWS_SESSION_TOKEN":     login.SessionToken,
	}
	return nil
}

// find sets the queue's address, or returns a MissingError.
func (q *foreignSQS) find(ctx context.Context) error {
	if q.address != nil {
		return nil
	}
	found, err := q.client.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &q.Topic})
	if errors.As(err, new(*types.QueueDoesNotExist)) {
		return MissingError(fmt.Sprintf("the queue %q", q.Topic))
	} else if err != nil {
		return fmt.Errorf("can't look for the queue %s: %w", q.Topic, err)
	}
	q.address = found.QueueUrl

	const visibility = types.QueueAttributeNameVisibilityTimeout
	a, err := q.client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: q.address, AttributeNames: []types.QueueAttributeName{visibility}})
	if err != nil {
		return fmt.Errorf("queue %s: %w", q.Topic, err)
	}
	seconds, err := strconv.Atoi(a.Attributes[string(visibility)])
	q.Lease = max(q.Lease, time.Duration(seconds)*time.Second)
	return err
}

func (q *foreignSQS) remove(ctx context.Context) error {
	if err := q.find(ctx); errors.As(err, new(MissingError)) {
		return nil
	} else if err != nil {
		return err
	}
	return deleteSQSQueue(ctx, q.client, q.Topic, q.address)
}

func (q *foreignSQS) SourceURL(serverURL string, _ int) string {
	return withOptions(withPath(serverURL, q.Topic), "wait", time.Second.String())
}

// Publish sends each header as an attribute. The adapter's publisher would pack all of them
// into one attribute, which only the adapter reads.
func (q *foreignSQS) Publish(ctx context.Context, m yekbar.Message) error {
	// A worker that creates something is killed once before the first message. That is no fault
	// of a check, so it must have no effect.
	if !q.published && !q.goneAt.IsZero() {
		wait.For(ctx, time.Until(q.goneAt.Add(longestPoll)))
	}
	q.published = true

	attributes, err := cloudevents.HTTP.Write(&m)
	if err != nil {
		return err
	}
	in := &sqs.SendMessageInput{QueueUrl: q.address, MessageBody: new(string(m.Payload)), MessageAttributes: map[string]types.MessageAttributeValue{}}
	for _, h := range append(attributes, m.Header...) {
		in.MessageAttributes[h.Name] = types.MessageAttributeValue{DataType: new("String"), StringValue: new(string(h.Value))}
	}
	if strings.HasSuffix(q.Topic, ".fifo") {
		in.MessageGroupId = new(cmp.Or(m.OrderingKey, "samples"))
		in.MessageDeduplicationId = new(rand.Text()) // or the queue would drop the copies
	}
	_, err = q.client.SendMessage(ctx, in)
	return err
}

func (q *foreignSQS) Empty(ctx context.Context) (bool, error) {
	b, err := sqsBacklog(ctx, q.client, q.Topic, q.address)
	q.noteHeld(b.Unsettled > 0)
	return b.Empty(), err
}

// Subscribed is never true: SQS doesn't show who polls.
func (q *foreignSQS) Subscribed(ctx context.Context) (bool, error) { return false, q.find(ctx) }

// WorkersGone gives no message back, because only its receiver can.
func (q *foreignSQS) WorkersGone(context.Context, bool) error {
	q.goneAt = time.Now()
	return nil
}

// queues returns the URLs of the server's queues. They are only for advice, so an error is ignored.
func (q *foreignSQS) queues(ctx context.Context) []string {
	list, err := q.client.ListQueues(ctx, &sqs.ListQueuesInput{})
	if err != nil {
		return nil
	}
	return list.QueueUrls
}

// observe looks for the queues that are new.
func (q *foreignSQS) observe(ctx context.Context, s *Sightings, _ Restart) error {
	s.note("verify sends to the queue %q. The ID is in the message attribute ce-id, which a worker must ask for.", q.Topic)
	for _, address := range q.queues(ctx) {
		name := address[strings.LastIndex(address, "/")+1:]
		if name != q.Topic && !slices.Contains(q.atTheStart, address) {
			s.note("Since the worker's start, the queue %q was created.", name)
			s.suggest("--topic", name)
			s.suggest("--creates", "queue", q.Creates...)
		}
	}
	return nil
}
