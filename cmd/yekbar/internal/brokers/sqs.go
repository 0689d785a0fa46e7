package brokers

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
)

var sqsKind = &kind{
	name:         "SQS",
	schemes:      []string{"sqs", "sqs+http", "arn"},
	subscription: "sqs:///QUEUE?region=REGION",
	server:       "sqs+http://KEY:SECRET@HOST:PORT",
	open: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return sqsbroker.OpenSource(ctx, rawURL)
	},
	makeQueue:    makeSQSQueue,
	cannotRewind: "SQS deletes acknowledged messages and can't deliver them again. After a restore of the database, have the producers send again what was sent since the restored moment; messages that have a claim are not applied again",
}

// sqsQueueURL matches the URL that AWS gives a queue. By its scheme it would be a webhook.
var sqsQueueURL = regexp.MustCompile(`^https://([\w-]+\.)*(sqs|sqs-fips|queue)\.([\w-]+\.)*(amazonaws\.com(\.cn)?|api\.aws)/\d{12}/`)

func makeSQSQueue(ctx context.Context, u *brokerurl.URL, run Run) (_ *Queue, err error) {
	if len(u.Path()) > 0 {
		u.Problem("use sqs+http://KEY:SECRET@HOST:PORT, or sqs://, without a path: the demo makes its own queue")
		return nil, u.Done()
	}
	queue := "yekbar-demo-" + run.Name
	client, done, err := sqsbroker.Client(ctx, withPath(u.Raw(), queue))
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			done()
		}
	}()
	if err := sqsbroker.EnsureQueue(ctx, client, sqsbroker.QueueConfig{Name: queue, Visibility: run.Lease, Retention: run.Leftover}); err != nil {
		return nil, err
	}
	address, err := client.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &queue})
	if err != nil {
		return nil, fmt.Errorf("queue %s: %w", queue, err)
	}
	publisher, err := sqsbroker.NewPublisher(ctx, client, sqsbroker.PublisherConfig{Queue: queue})
	if err != nil {
		return nil, err
	}
	p := &Queue{
		Topic: queue, Publisher: publisher,
		PublishUndecodable: func(ctx context.Context, text []byte) error {
			// Not with the publisher: a source ignores the content type of its
			// messages.
			m := &yekbar.Message{Payload: text}
			makeUndecodable("content-type")(m)
			_, err := client.SendMessage(ctx, &sqs.SendMessageInput{
				QueueUrl: address.QueueUrl, MessageBody: aws.String(string(m.Payload)),
				MessageAttributes: map[string]types.MessageAttributeValue{
					m.Header[0].Name: {DataType: aws.String("String"), StringValue: aws.String(string(m.Header[0].Value))},
				},
			})
			return err
		},
		Source: func(_ int, via []string) (string, string) {
			return withOptions(withPath(through(u, via), queue), "visibility", run.Lease.String(), "wait", time.Second.String()), ""
		},
		Backlog: func(ctx context.Context) (Backlog, error) { return sqsBacklog(ctx, client, queue, address.QueueUrl) },
		Remove:  func(ctx context.Context) error { return deleteSQSQueue(ctx, client, queue, address.QueueUrl) },
		Close: func() error {
			done()
			return nil
		},
	}
	if u.Scheme() == "sqs+http" {
		p.Targets = u.Hosts("80")[:1] // with TLS, the certificate would not match the link's address
	}
	return p, nil
}

// sqsBacklog leaves Whole false, because on AWS the counts may be a minute old.
func sqsBacklog(ctx context.Context, client *sqs.Client, queue string, address *string) (Backlog, error) {
	counts := []types.QueueAttributeName{
		types.QueueAttributeNameApproximateNumberOfMessages, types.QueueAttributeNameApproximateNumberOfMessagesDelayed,
		types.QueueAttributeNameApproximateNumberOfMessagesNotVisible,
	}
	a, err := client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: address, AttributeNames: counts})
	if err != nil {
		return Backlog{}, fmt.Errorf("queue %s: %w", queue, err)
	}
	var n [3]uint64
	var errs []error
	for i, name := range counts {
		n[i], err = strconv.ParseUint(a.Attributes[string(name)], 10, 64)
		errs = append(errs, err)
	}
	return Backlog{Waiting: n[0] + n[1], Unsettled: n[2]}, errors.Join(errs...)
}

func deleteSQSQueue(ctx context.Context, client *sqs.Client, queue string, address *string) error {
	if _, err := client.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: address}); err != nil {
		return fmt.Errorf("can't delete the queue %s; delete it with aws sqs delete-queue: %w", queue, err)
	}
	return nil
}
