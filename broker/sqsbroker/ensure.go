package sqsbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

// QueueConfig describes a queue for EnsureQueue; Name is required. If it ends in
// .fifo, the queue is a FIFO queue.
type QueueConfig struct {
	Name string
	// Visibility is the visibility timeout, which is the lease of a delivery, in
	// whole seconds; default 30 s.
	Visibility time.Duration
	// Retention is how long messages are kept, from 1 minute to 14 days; default
	// 4 days, as of SQS.
	Retention time.Duration
	// DeadLetter is the queue to which SQS moves messages that were delivered more
	// than MaxReceiveCount times. By default there is none, and the worker sets
	// failed messages aside.
	DeadLetter      string
	MaxReceiveCount int
}

// Validate reports all problems at once.
func (c QueueConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/sqsbroker: QueueConfig."+format, args...))
	}
	if c.Name == "" {
		bad("Name is empty: name the queue")
	}
	if problem := secondsProblem(c.Visibility, maxVisibility); problem != "" {
		bad("Visibility is %v: %s", c.Visibility, problem)
	}
	if problem := secondsProblem(c.Retention, maxRetention); problem != "" || (c.Retention > 0 && c.Retention < time.Minute) {
		bad("Retention is %v: use whole seconds, from 1 minute to 14 days", c.Retention)
	}
	if (c.DeadLetter == "") != (c.MaxReceiveCount == 0) || c.MaxReceiveCount < 0 {
		bad("MaxReceiveCount is %d and DeadLetter %q: set both or neither", c.MaxReceiveCount, c.DeadLetter)
	}
	return errors.Join(errs...)
}

// secondsProblem says why a duration can't be used for SQS, or returns "".
func secondsProblem(d, longest time.Duration) string {
	if d < 0 || d%time.Second != 0 || d > longest {
		return fmt.Sprintf("use whole seconds up to %v, or 0 for the default", longest)
	}
	return ""
}

// EnsureQueue creates the queue unless it exists. It doesn't change an existing
// queue; NewSource returns an error if that queue can't be used. It never creates a
// queue that is named with its account (see SourceConfig.Queue).
func EnsureQueue(ctx context.Context, client *sqs.Client, c QueueConfig) error {
	if err := c.Validate(); err != nil {
		return err
	}

	var missing *types.QueueDoesNotExist
	switch _, err := queueURL(ctx, client, parseAddress(c.Name)); {
	case err == nil:
		return nil
	case !errors.As(err, &missing), errors.Is(err, errNotInAccount):
		return problem(err, "queue %q", c.Name)
	}

	attributes := map[string]string{}
	set := func(name types.QueueAttributeName, value string) { attributes[string(name)] = value }
	if isFIFO(c.Name) {
		set(types.QueueAttributeNameFifoQueue, "true")
	}
	if c.Visibility > 0 {
		set(types.QueueAttributeNameVisibilityTimeout, secondsText(c.Visibility))
	}
	if c.Retention > 0 {
		set(types.QueueAttributeNameMessageRetentionPeriod, secondsText(c.Retention))
	}

	if c.DeadLetter != "" {
		dead, err := findQueue(ctx, client, c.DeadLetter)
		if err != nil {
			return problem(err, "the dead-letter queue %q", c.DeadLetter)
		}
		policy, err := json.Marshal(map[string]string{"deadLetterTargetArn": dead.arn, "maxReceiveCount": strconv.Itoa(c.MaxReceiveCount)})
		if err != nil {
			return err
		}
		set(types.QueueAttributeNameRedrivePolicy, string(policy))
	}

	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.CreateQueue(asking, &sqs.CreateQueueInput{QueueName: &c.Name, Attributes: attributes})
	return problem(err, "creating the queue %q", c.Name)
}

func secondsText(d time.Duration) string { return strconv.Itoa(int(d / time.Second)) }
