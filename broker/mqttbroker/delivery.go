package mqttbroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A delivery belongs to the connection on which it arrived, because packet
// identifiers are valid only there. source.mu protects its state.
type delivery struct {
	source      *Source
	conn        *sourceConnection
	number      uint64 // its place in the order of the server
	packet      *receivedPacket
	redelivered bool
	settled     bool
	isLost      bool
	lost        chan struct{}
}

// lose ends the delivery unless it is settled. source.mu is held.
func (d *delivery) lose() {
	if d.settled || d.isLost {
		return
	}
	d.isLost = true
	close(d.lost)
	delete(d.source.held, d)
}

// stateError says why the delivery can't be settled, or returns nil. source.mu is
// held.
func (d *delivery) stateError(ctx context.Context) error {
	switch {
	case d.settled:
		return broker.ErrSettled
	case d.isLost && d.conn.lost:
		return fmt.Errorf("%w: %w", broker.ErrLost, broker.ErrOutage)
	case d.isLost:
		return broker.ErrLost
	default:
		return ctx.Err()
	}
}

// settle marks the delivery as settled. Only the first call succeeds.
func (d *delivery) settle(ctx context.Context, ack bool) error {
	s := d.source
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := d.stateError(ctx); err != nil {
		return err
	}
	d.settled = true
	delete(s.held, d)
	d.packet.acknowledged = ack
	return nil
}

// Ack sends the PUBACK as soon as all earlier messages are acknowledged. The server
// doesn't confirm it.
func (d *delivery) Ack(ctx context.Context) error {
	if err := d.settle(ctx, true); err != nil {
		return err
	}
	s := d.source
	s.sendAcks()
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.conn.lost {
		// The connection was lost meanwhile, and the server may deliver the message
		// again.
		d.settled = false
		d.isLost = true
		close(d.lost)
		return broker.ErrLost
	}
	return nil
}

// sendAcks sends the acknowledgements for the first messages of the connection, up
// to one that is not acknowledged. MQTT demands the order in which the messages
// arrived (MQTT 5, 4.6).
func (s *Source) sendAcks() {
	s.ackLock.Lock()
	defer s.ackLock.Unlock()
	for {
		p := s.nextAck()
		if p == nil {
			return
		}
		if err := s.session.acknowledge(p.Packet()); err != nil {
			return // the connection is ending, and the server will deliver the message again
		}
	}
}

// nextAck removes and returns the next message whose acknowledgement can be sent,
// or returns nil.
func (s *Source) nextAck() *receivedPacket {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn := s.conn
	if conn == nil || conn.lost || len(conn.unacknowledged) == 0 || !conn.unacknowledged[0].acknowledged {
		return nil
	}
	p := conn.unacknowledged[0]
	conn.unacknowledged[0] = nil
	conn.unacknowledged = conn.unacknowledged[1:]
	return p
}

// Nack delivers the message again in this process, after the delay. Until then
// neither this message nor any later one is acknowledged at the server.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	if err := d.settle(ctx, false); err != nil {
		return err
	}
	s := d.source
	next := &delivery{source: s, conn: d.conn, number: d.number, packet: d.packet, redelivered: true, lost: make(chan struct{})}
	requeue := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requeue(next)
	}
	if delay > 0 {
		time.AfterFunc(delay, requeue)
	} else {
		requeue()
	}
	return nil
}

var errNoExtend = fmt.Errorf("yekbar/broker/mqttbroker: there is no lease to extend: %w", errors.ErrUnsupported)

// Extend returns an error, because MQTT has no leases.
func (d *delivery) Extend(ctx context.Context) error {
	d.source.mu.Lock()
	defer d.source.mu.Unlock()
	if err := d.stateError(ctx); err != nil {
		return err
	}
	return errNoExtend
}

func (d *delivery) Lost() <-chan struct{} { return d.lost }

// Coordinates returns "": the server uses packet identifiers again for other
// messages.
func (d *delivery) Coordinates() string { return "" }

// Attempt returns no count. redelivered is MQTT's flag DUP, or true after a Nack.
func (d *delivery) Attempt() (int, bool) { return 0, d.redelivered }

func (d *delivery) size() int {
	size := len(d.packet.Payload)
	if p := d.packet.Properties; p != nil {
		for _, u := range p.User {
			size += len(u.Key) + len(u.Value)
		}
	}
	return size
}

func (d *delivery) Raw() []byte { return raw(d.packet.Publish) }

func (d *delivery) Message() (*yekbar.Message, error) {
	m, err := decode(d.packet.Publish)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/mqttbroker: a message of %q: %w", d.packet.Topic, err)
	}
	return m, nil
}
