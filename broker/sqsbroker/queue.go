package sqsbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

const (
	defaultVisibility = 30 * time.Second    // the default of SQS
	defaultRetention  = 96 * time.Hour      // the default of SQS
	maxRetention      = 14 * 24 * time.Hour // the limit of SQS
	defaultMaxSize    = 1 << 20             // the default and the limit of SQS, in bytes
	oldMaxSize        = 256 << 10           // for servers that don't tell a queue's limit
)

func isFIFO(name string) bool { return strings.HasSuffix(name, ".fifo") }

// A queue has the settings of an existing queue.
type queue struct {
	name, account   string
	url, arn        string
	visibility      time.Duration
	retention       time.Duration
	hasRetention    bool   // false: the server tells none, as ElasticMQ, and retention is the default
	maxSize         int    // of a message, in bytes
	maxReceiveCount int    // of the redrive policy; 0: none
	deadLetter      string // name of the queue in the redrive policy; "": none
}

var (
	// errRegion prevents that a client uses a queue of the same name in its own region.
	errRegion = errors.New("the queue is in another region than the client")
	// errNotInAccount marks a missing queue whose address has an account.
	errNotInAccount = errors.New("SQS shows no such queue in that account")
)

func queueURL(ctx context.Context, client *sqs.Client, a address) (string, error) {
	if region := client.Options().Region; a.region != "" && a.region != region {
		return "", fmt.Errorf("%w: use a client for %s instead of %s (in a URL: region=%[2]s)", errRegion, a.region, region)
	}

	in := &sqs.GetQueueUrlInput{QueueName: &a.name}
	if a.account != "" {
		in.QueueOwnerAWSAccountId = &a.account
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := client.GetQueueUrl(ctx, in)
	if a.account != "" && meaningOf(err) == missingQueue {
		return "", fmt.Errorf("%w: %w", errNotInAccount, err)
	}
	if err != nil {
		return "", err
	}
	return aws.ToString(out.QueueUrl), nil
}

// errAttributes is returned if a queue's attributes don't have the form that the
// manual of SQS describes.
var errAttributes = errors.New("the queue's attributes can't be read")

// findQueue returns a queue with its settings, or an error if it doesn't exist. name has one
// of the forms of parseAddress.
func findQueue(ctx context.Context, client *sqs.Client, name string) (*queue, error) {
	a := parseAddress(name)
	url, err := queueURL(ctx, client, a)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{
		QueueUrl:       &url,
		AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameAll},
	})
	if err != nil {
		return nil, fmt.Errorf("reading the queue's attributes: %w", err)
	}

	q := &queue{name: a.name, account: a.account, url: url}
	if err := q.readAttributes(out.Attributes); err != nil {
		return nil, fmt.Errorf("%w (it has %q): %w", errAttributes, slices.Sorted(maps.Keys(out.Attributes)), err)
	}
	return q, nil
}

// readAttributes sets the queue's settings. It reports all malformed attributes at once.
func (q *queue) readAttributes(attributes map[string]string) error {
	var problems []error
	number := func(name types.QueueAttributeName, ifMissing int) int {
		text, ok := attributes[string(name)]
		if !ok {
			return ifMissing
		}

		n, err := strconv.Atoi(text)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s is %q", name, text))
		}
		return n
	}
	seconds := func(name types.QueueAttributeName, ifMissing time.Duration) time.Duration {
		return time.Duration(number(name, int(ifMissing/time.Second))) * time.Second
	}

	q.arn = attributes[string(types.QueueAttributeNameQueueArn)]
	q.visibility = seconds(types.QueueAttributeNameVisibilityTimeout, defaultVisibility)
	q.retention = seconds(types.QueueAttributeNameMessageRetentionPeriod, defaultRetention)
	_, q.hasRetention = attributes[string(types.QueueAttributeNameMessageRetentionPeriod)]
	q.maxSize = number(types.QueueAttributeNameMaximumMessageSize, oldMaxSize)

	if policy := attributes[string(types.QueueAttributeNameRedrivePolicy)]; policy != "" {
		problems = append(problems, q.readRedrivePolicy(policy))
	}
	return errors.Join(problems...)
}

func (q *queue) readRedrivePolicy(policy string) error {
	var redrive struct {
		// AWS sends a number, some other servers a text.
		MaxReceiveCount     json.RawMessage `json:"maxReceiveCount"`
		DeadLetterTargetARN string          `json:"deadLetterTargetArn"`
	}
	if err := json.Unmarshal([]byte(policy), &redrive); err != nil {
		return fmt.Errorf("RedrivePolicy: %w", err)
	}

	count, err := strconv.Atoi(strings.Trim(string(redrive.MaxReceiveCount), `"`))
	if err != nil {
		return fmt.Errorf("RedrivePolicy.maxReceiveCount is %s", redrive.MaxReceiveCount)
	}
	q.maxReceiveCount = count

	// The queue's name is the last part of its ARN.
	target := redrive.DeadLetterTargetARN
	q.deadLetter = target[strings.LastIndex(target, ":")+1:]
	return nil
}

// longestRedelivery returns how long after its publication SQS may deliver a
// message again if an operator moves it back from the dead-letter queue. It is 0
// without such a queue.
//
// SQS treats that message as a new one, with a new MessageId and the full
// retention. In the dead-letter queue, a message of a standard queue keeps its age,
// and a message of a FIFO queue doesn't (AWS, "dead-letter queues").
func (q *queue) longestRedelivery(ctx context.Context, client *sqs.Client) time.Duration {
	if q.deadLetter == "" {
		return 0
	}

	// The source may lack the right to read the dead-letter queue's settings. It then assumes the
	// longest retention.
	untilRedrive := maxRetention
	deadLetter := address{account: q.account, name: q.deadLetter}
	if dead, err := findQueue(ctx, client, deadLetter.String()); err == nil {
		untilRedrive = dead.retention
	}

	if isFIFO(q.name) {
		untilRedrive += q.retention
	}
	return untilRedrive + q.retention
}
