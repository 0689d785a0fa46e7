package mqttbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A publisherConnection is one connection of a publisher, with the limits of the
// server.
type publisherConnection struct {
	link      *link
	window    chan struct{} // has a token for each unconfirmed message
	maxPacket uint32        // the largest packet that the server accepts; 0: unknown
	refusal   error         // why nothing can be published on this connection, or nil

	life       context.Context // ends with the connection; its cause is the error of the unconfirmed messages
	end        context.CancelCauseFunc
	unanswered atomic.Int64 // messages without a PUBACK, also those that have timed out
}

// exchange sends a packet of so many bytes, and waits for its PUBACK. It returns either that
// answer, or an error of package broker.
func (conn *publisherConnection) exchange(client *autopaho.ConnectionManager, packet *paho.Publish, size int) (*paho.PublishResponse, error) {
	// The packet travels behind the other unconfirmed ones.
	onTheWay := conn.link.unconfirmedBytes.Add(int64(size))
	defer conn.link.unconfirmedBytes.Add(-int64(size))
	ctx, cancel := context.WithTimeout(conn.life, packetTimeout+adapter.TransferTime(int(onTheWay)))
	defer cancel()

	conn.unanswered.Add(1)
	answer, err := client.Publish(ctx, packet)
	switch {
	case answer != nil:
		conn.unanswered.Add(-1)
		return answer, nil
	case errors.Is(err, autopaho.ConnectionDownError), errors.Is(err, session.ErrNoConnection):
		return nil, publishProblem(nil, err) // it was not sent
	case errors.Is(err, paho.ErrInvalidArguments):
		// The client library may have a new connection already. If it refuses the packet because
		// that server has no QoS 1, the message is not at fault.
		if conn.life.Err() != nil {
			return nil, broker.ErrOutage
		}
		return nil, publishProblem(nil, err)
	}

	// The client library ends the wait just before it reports the lost connection.
	<-ctx.Done()
	return nil, cmp.Or(context.Cause(conn.life), publishProblem(nil, err))
}

// lossError returns the error of the unconfirmed messages when the connection is lost. reason is
// from the server's DISCONNECT, or nil.
func (conn *publisherConnection) lossError(reason *reasonError) error {
	switch {
	case reason != nil:
		return disconnectProblem(reason, conn.unanswered.Load() == 1)
	case conn.link.wire.HungUp():
		return broker.ErrHungUp
	}
	return broker.ErrOutage
}

// measure returns the size of a packet. It returns an error if that is more than the server accepts,
// because the server would close the connection.
func (conn *publisherConnection) measure(packet *paho.Publish) (int, error) {
	// The size is measured by writing the packet. Any packet identifier has two bytes.
	encoded := packet.Packet()
	encoded.PacketID = 1
	size, err := encoded.WriteTo(io.Discard)
	if err != nil {
		return 0, yekbar.Permanent(err)
	}

	largest := cmp.Or(conn.maxPacket, protocolMaxPacket)
	if size > int64(largest) {
		return 0, fmt.Errorf("%w: the packet has %d bytes, and the server accepts %d", broker.ErrTooLarge, size, largest)
	}
	return int(size), nil
}
