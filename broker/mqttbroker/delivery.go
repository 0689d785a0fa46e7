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
// identifiers are valid only there.
type delivery struct {
	source      *Source
	conn        *sourceConnection
	number      uint64 // its place in the order of the server
	packet      *receivedPacket
	redelivered bool

	// source.mu guards these fields.
	settled bool
	isLost  bool
	lost    chan struct{} // closed when isLost is set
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
		// ErrOutage tells the worker that the message is not to blame.
		return fmt.Errorf("%w: %w", broker.ErrLost, broker.ErrOutage)
	case d.isLost:
		return broker.ErrLost // the source was closed
	default:
		return ctx.Err()
	}
}

// settle marks the delivery as settled, and sends nothing. Only the first call succeeds.
func (d *delivery) settle(ctx context.Context, isAck bool) error {
	s := d.source
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := d.stateError(ctx); err != nil {
		return err
	}

	d.settled = true
	delete(s.held, d)
	if receipt := d.packet.receipt; receipt != nil {
		receipt.ackCalled = isAck
	}
	return nil
}

// Ack has the PUBACK sent as soon as all earlier messages are acknowledged. It doesn't wait for
// them, and the server doesn't confirm the PUBACK.
func (d *delivery) Ack(ctx context.Context) error {
	if err := d.settle(ctx, true /* isAck */); err != nil {
		return err
	}

	s := d.source
	s.sendAcks()

	// If the connection was lost meanwhile, the server may deliver the message again. loseAll has
	// passed this delivery over, because it was no longer held.
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.conn.lost {
		d.settled = false
		d.lose()
		return broker.ErrLost
	}
	return nil
}

// sendAcks sends the PUBACKs of the connection's first packets, up to a packet that Ack has not
// marked. MQTT demands the order in which the messages arrived (MQTT 5, 4.6).
func (s *Source) sendAcks() {
	s.ackLock.Lock()
	defer s.ackLock.Unlock()

	for {
		packet := s.nextAck()
		if packet == nil {
			return
		}
		if err := s.session.acknowledge(packet.Packet()); err != nil {
			return // the connection is ending, and the server will deliver the message again
		}
	}
}

// nextAck removes and returns the next packet whose PUBACK can be sent, or returns nil.
func (s *Source) nextAck() *receivedPacket {
	s.mu.Lock()
	defer s.mu.Unlock()

	conn := s.conn
	if conn == nil || conn.lost {
		return nil
	}
	if len(conn.unacknowledged) == 0 || !conn.unacknowledged[0].ackCalled {
		return nil
	}

	// The list's array must not keep the packet in memory.
	packet := conn.unacknowledged[0]
	conn.unacknowledged[0] = nil
	conn.unacknowledged = conn.unacknowledged[1:]
	return packet
}

// Nack delivers the message again in this process, after the delay. Until then
// neither this message nor any later one is acknowledged at the server.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	if err := d.settle(ctx, false /* isAck */); err != nil {
		return err
	}

	// A delivery can be settled only once, so the packet needs a new one.
	s := d.source
	next := &delivery{
		source:      s,
		conn:        d.conn,
		number:      d.number,
		packet:      d.packet,
		redelivered: true,
		lost:        make(chan struct{}),
	}
	if delay > 0 {
		time.AfterFunc(delay, func() { s.requeue(next) })
	} else {
		s.requeue(next)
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

// Raw begins with the topic if the message is stray, because its dead letter has nothing else.
func (d *delivery) Raw() []byte {
	if d.source.config.isStray(d.packet.Publish) {
		return fmt.Appendf(nil, "%s\r\n%s", d.packet.Topic, raw(d.packet.Publish))
	}
	return raw(d.packet.Publish)
}

func (d *delivery) Message() (*yekbar.Message, error) {
	m, err := decode(d.packet.Publish)
	if config := &d.source.config; config.isStray(d.packet.Publish) {
		err = config.strayError()
	}
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/mqttbroker: a message of %q: %w", d.packet.Topic, err)
	}
	return m, nil
}
