package sqsbroker

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A delivery is one receipt of a message. It can't be settled after its visibility
// timeout, because SQS would confirm the settling without doing it.
type delivery struct {
	adapter.Lease
	source     *Source
	msg        *types.Message
	attempt    int       // 0 if SQS doesn't tell it
	origin     string    // the SNS topic, or ""
	sentAt     time.Time // the result of ReceivedAt: when the broker first got the message
	receivedAt time.Time // when this process got it; Source.maxLease counts from here
}

// deliver makes a delivery of a message that was received now, and starts its lease.
func (s *Source) deliver(m *types.Message, now time.Time) *delivery {
	d := &delivery{source: s, msg: m, receivedAt: now}

	receiveCount := systemAttribute(m, types.MessageSystemAttributeNameApproximateReceiveCount)
	if n, err := strconv.Atoi(receiveCount); err == nil {
		d.attempt = n
	}

	sentTimestamp := systemAttribute(m, types.MessageSystemAttributeNameSentTimestamp)
	if millis, err := strconv.ParseInt(sentTimestamp, 10, 64); err == nil {
		d.sentAt = time.UnixMilli(millis).UTC()
	}

	// A message from SNS or EventBridge can be older than its copy in the queue.
	origin, firstSentAt := originOf(m)
	d.origin = origin
	isEarliest := d.sentAt.IsZero() || firstSentAt.Before(d.sentAt)
	if !firstSentAt.IsZero() && isEarliest {
		d.sentAt = firstSentAt
	}

	// The source holds the delivery until it is settled or lost, so that Close can give it back.
	s.mu.Lock()
	s.held[d] = struct{}{}
	s.mu.Unlock()

	d.Begin(now, s.config.Visibility, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.held, d)
	})
	return d
}

// Ack deletes the message. Calls at the same time share a request. After an outage
// it is unknown whether SQS has deleted the message, and Ack may be called again.
func (d *delivery) Ack(ctx context.Context) error {
	return d.Settle(ctx, func() error {
		return d.source.batcher.Do(ctx, operation{kind: ack}, d)
	})
}

// Nack makes the message visible again after the delay. The delay is rounded up to
// whole seconds, and limited to the rest of the 12 hours that SQS permits.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	return d.Settle(ctx, func() error {
		wanted := roundUp(max(delay, 0))
		visibility := min(wanted, d.timeLeft())
		return d.source.batcher.Do(ctx, operation{kind: nack, visibility: visibility}, d)
	})
}

// roundUp rounds up to whole seconds.
func roundUp(d time.Duration) time.Duration {
	return (d + time.Second - 1).Truncate(time.Second)
}

// timeLeft returns how long SQS still lets the message be invisible, in whole
// seconds.
func (d *delivery) timeLeft() time.Duration {
	return max(time.Until(d.receivedAt.Add(d.source.maxLease)), 0).Truncate(time.Second)
}

// Extend renews the visibility timeout to its full length, or to the rest of the
// 12 hours that SQS permits. Lost is closed before they end.
func (d *delivery) Extend(ctx context.Context) error {
	return d.Lease.Extend(ctx, func() (time.Duration, error) {
		// A visibility timeout of 0 would give the message back.
		visibility := min(d.source.config.Visibility, d.timeLeft())
		if visibility == 0 {
			return 0, fmt.Errorf("%w: SQS lets a message be invisible for %v at most", broker.ErrLost, maxVisibility)
		}

		err := d.source.batcher.Do(ctx, operation{kind: extend, visibility: visibility}, d)
		return visibility, err
	})
}

// Coordinates returns the queue and the MessageId of SQS.
func (d *delivery) Coordinates() string { return d.source.queue.name + " " + messageID(d.msg) }

// ReceivedAt implements broker.Stamped. It returns the SentTimestamp of SQS, or the earlier
// time in an SNS envelope or in an event that EventBridge has replayed.
func (d *delivery) ReceivedAt() time.Time { return d.sentAt }

func (d *delivery) Attempt() (int, bool) { return d.attempt, d.attempt > 1 }

func (d *delivery) Raw() []byte { return raw(d.msg) }

func (d *delivery) Message() (*yekbar.Message, error) {
	read := decode
	if d.source.config.UnwrapSNS {
		read = decodeSNS
	}
	return readRecord(read, d.source.queue.name, d.msg, d.origin)
}
