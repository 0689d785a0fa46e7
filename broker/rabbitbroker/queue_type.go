package rabbitbroker

import (
	"errors"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// stream is the type of queue that a source can't read.
const stream QueueType = "stream"

var errStream = errors.New("it is a stream, and the source would miss its backlog and all messages that arrive while no worker asks: " +
	"bind a quorum queue to the same exchange, and read that queue")

// askType returns the queue's type, or "" if the server doesn't tell it. It needs only the
// right to read the queue, so a type also shows that the user has this right.
//
// It asks for a consumer with an offset and without a prefetch, which every queue refuses before
// the consumer exists. A stream demands the prefetch. Others refuse the offset, and name their type:
//
//	PRECONDITION_FAILED - invalid arg 'x-stream-offset' for queue 'orders' in vhost '/' of queue type rabbit_classic_queue
func (conn *connection) askType(queue string) (QueueType, error) {
	if slices.Compare([]int{conn.major, conn.minor, conn.patch}, []int{3, 10, 5}) < 0 {
		return "", nil // an older server might start the consumer
	}
	err := conn.onChannel(func(ch *amqp.Channel) error {
		_, err := ch.Consume(queue, "", false, false, false, false, amqp.Table{"x-stream-offset": "next"})
		return err
	})

	var refusal *amqp.Error
	switch {
	case !errors.As(err, &refusal) || refusal.Code != amqp.PreconditionFailed:
		return "", err
	case strings.HasSuffix(refusal.Reason, " rabbit_classic_queue"):
		return Classic, nil
	case strings.HasSuffix(refusal.Reason, " rabbit_quorum_queue"):
		return Quorum, nil
	case strings.Contains(refusal.Reason, "consumer prefetch count is not set"):
		return stream, nil
	}
	return "", nil
}
