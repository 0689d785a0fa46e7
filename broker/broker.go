package broker

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
)

// ReceiveBytes limits the size of the messages that one call of Source.Receive
// returns. The last message may pass the limit, so that one of any size arrives.
const ReceiveBytes = 16 << 20

// A Source receives messages from a broker, each at least once. It is safe for
// concurrent use.
type Source interface {
	// Receive waits until there are messages, and returns 1 to limit deliveries.
	// Otherwise it returns ctx.Err(), ErrClosed or ErrOutage.
	//
	// The deliveries have at most about ReceiveBytes together, but there is always
	// one, however large. The source loads no more than that from the broker, if
	// the protocol lets it choose.
	//
	// During an outage every call returns ErrOutage within 15 s. The source
	// reconnects by itself, so that Receive can be called again. After the outage
	// no call returns ErrOutage, even if there are no messages.
	//
	// A broker that stops answering without closing the connection is an outage too.
	// The source may take 30 s to notice it, and then replaces the connection.
	Receive(ctx context.Context, limit int) ([]Delivery, error)
	// Capabilities returns the broker's abilities and limits, without connecting.
	Capabilities() Capabilities
	// Close stops receiving. It gives back to the broker all deliveries that are
	// not settled, and closes their Lost channels.
	Close(ctx context.Context) error
}

// A Delivery is one delivery of a message. It is settled by Ack or Nack: only one
// of them can succeed, and later calls return ErrSettled. A Delivery is safe for
// concurrent use.
type Delivery interface {
	// Message returns the message, or an error if it can't be decoded; Raw works
	// even then. Each call returns a new copy, which the caller may change.
	Message() (*yekbar.Message, error)
	// Raw returns the delivery's bytes before decoding.
	Raw() []byte
	// Coordinates returns the message's place in the broker, such as its stream
	// and sequence number. With Capabilities.StableID it is the same in every
	// delivery of the message, and no other message has it. Otherwise it may be
	// empty.
	//
	// If a stream is deleted and created again, its sequence numbers start anew.
	// So include something that differs between the two streams, such as the time
	// of creation or an ID, if the broker has it.
	Coordinates() string
	// Attempt returns how often the broker has delivered the message, from 1, or 0
	// if it doesn't count. redelivered is only a hint.
	Attempt() (n int, redelivered bool)
	// Ack acknowledges the message, so that the broker stops delivering it. If the
	// broker confirms acknowledgements, Ack waits for that. A message can come again
	// even after nil: see Capabilities.ConfirmsAck and Capabilities.AckInOrder.
	Ack(ctx context.Context) error
	// Nack gives the message back to the broker, which delivers it again. The
	// broker waits for delay if it has Capabilities.NackDelay.
	Nack(ctx context.Context, delay time.Duration) error
	// Extend renews the lease to its full length. It returns an error if
	// Capabilities.Extendable is false. If the delivery was lost because the
	// connection broke, and not because its lease ended, the error is both ErrLost
	// and ErrOutage: the message is not to blame.
	Extend(ctx context.Context) error
	// Lost returns a channel that is closed when the lease, the partition or the
	// channel is lost. Ack and Nack then return ErrLost and settle nothing, because
	// another process may have the message.
	Lost() <-chan struct{}
}

// A Publisher sends messages to a broker. It is safe for concurrent use.
type Publisher interface {
	// Publish returns nil if the broker has confirmed and routed all messages.
	// Otherwise it returns a *PublishError or ErrOutage.
	Publish(ctx context.Context, ms []*yekbar.Message) error
	// MaxSize returns the largest payload in bytes, or 0 if that is unknown.
	MaxSize() int
	// Close releases the connection.
	Close(ctx context.Context) error
}

// Errors of sources, deliveries and publishers, for errors.Is.
var (
	ErrClosed     = errors.New("yekbar/broker: closed")
	ErrLost       = errors.New("yekbar/broker: the delivery was lost, and the broker can deliver the message again")
	ErrSettled    = errors.New("yekbar/broker: the delivery was already acknowledged or given back")
	ErrOutage     = errors.New("yekbar/broker: broker unreachable")
	ErrUnroutable = errors.New("yekbar/broker: message not routed")
	ErrTooLarge   = errors.New("yekbar/broker: message too large")
)

// Capabilities lists the abilities and limits of a source's broker.
type Capabilities struct {
	StableID    bool          // Delivery.Coordinates is the same in every delivery of a message
	Counts      bool          // Delivery.Attempt returns the broker's count
	NackDelay   bool          // the broker waits for the delay of Nack
	Lease       time.Duration // how long a delivery may stay unsettled; 0: no limit
	Extendable  bool          // Delivery.Extend works
	Order       Order         // the order in which messages are delivered
	AckInOrder  bool          // an acknowledgement takes effect only when all earlier deliveries are acknowledged too
	ConfirmsAck bool          // Ack returns nil only after the broker has confirmed, unless AckInOrder holds it back
	Redelivery  time.Duration // longest time after which the broker may deliver a message again; 0: unknown
	ManyTopics  bool          // the source covers several topics, so that the consumer needs a Config.Scope
	MaxAttempts int           // how often the broker delivers a message at most; 0: no limit
	KeyAffinity bool          // messages of one ordering key go to one process at a time
	// ParkAtOnce says that a failed message should not wait in the worker, for example
	// because the source delivers no other meanwhile. worker.Config.ParkAfter overrides it.
	ParkAtOnce bool
	// SenderGivesUp says that the sender goes on while the worker is busy or paused, and may
	// never repeat a message that was not acknowledged, as with webhooks. The worker then parks
	// each message that it can't apply within the lease. The lease must not be Extendable.
	SenderGivesUp bool
	// MarksRepeats says that a delivery which Delivery.Attempt doesn't report as redelivered is
	// new to all processes. Without StableID, the worker needs that to tell equal messages without
	// an ID from copies of one message.
	MarksRepeats bool
	// LongestRedelivery is the time after which the broker may deliver a message
	// again in rare cases, if that is longer than Redelivery. The worker refuses to
	// keep claims for less than Redelivery. If it keeps them for less than
	// LongestRedelivery, it logs a warning.
	LongestRedelivery time.Duration
	// Subscription names the source's queue or group, such as "nats ORDERS/inventory". It has
	// no hosts and no credentials, because it must be the same after a restart. The
	// database stores it, and a consumer that later reads another one is refused. Of a name that
	// begins with "mqtt ", the second word is not compared: it is a client ID or a group.
	Subscription string
}

// Order is the order in which a broker delivers messages.
type Order uint8

const (
	Unordered Order = iota
	PerKey          // messages with the same ordering key are in order
	Total           // all messages are in order
)
