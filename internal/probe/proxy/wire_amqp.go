package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// An amqpWire reads AMQP 0-9-1. After a header from the client, each message is a
// frame: type, channel, size, payload and an end mark. An acknowledgement has no
// reply of its own. So the reply is the server's next method that is not
// basic.deliver.
type amqpWire struct {
	awaited bool
}

func newAMQPWire() wire { return &amqpWire{} }

const (
	amqpFrameHead = 7
	amqpFrameEnd  = 0xce
	amqpMethod    = 1 // type of a frame
)

var amqpHeader = []byte("AMQP\x00\x00\x09\x01")

// amqpNames has the methods that tests and yekbar verify look for, by class and method.
var amqpNames = map[[2]uint16]string{
	{20, 10}: "channel.open", {20, 40}: "channel.close", {60, 10}: "basic.qos", {60, 20}: "basic.consume", {60, 30}: "basic.cancel",
	{60, 40}: "basic.publish", {60, 80}: "basic.ack", {60, 90}: "basic.reject", {60, 120}: "basic.nack",
	{50, 10}: "queue.declare", {60, 70}: "basic.get",
}

func (w *amqpWire) fromClient(buf []byte) (int, error) {
	if bytes.HasPrefix(amqpHeader, buf[:min(len(buf), 4)]) {
		if len(buf) < len(amqpHeader) {
			return 0, nil
		}
		return len(amqpHeader), nil
	}
	return w.fromServer(buf)
}

func (w *amqpWire) fromServer(buf []byte) (int, error) {
	if len(buf) < amqpFrameHead {
		return 0, nil
	}
	size := binary.BigEndian.Uint32(buf[3:])
	if size > mostBuffered {
		return 0, fmt.Errorf("a frame of %d bytes: the protocol is not AMQP 0-9-1", size)
	}
	whole := amqpFrameHead + int(size) + 1
	if len(buf) < whole {
		return 0, nil
	}
	if buf[whole-1] != amqpFrameEnd {
		return 0, errors.New("a frame without an end mark: the protocol is not AMQP 0-9-1")
	}
	return whole, nil
}

// amqpMethodOf returns the class and the method of a frame, or zeros if it has none.
func amqpMethodOf(m []byte) [2]uint16 {
	if len(m) < amqpFrameHead+4 || m[0] != amqpMethod {
		return [2]uint16{}
	}
	return [2]uint16{binary.BigEndian.Uint16(m[amqpFrameHead:]), binary.BigEndian.Uint16(m[amqpFrameHead+2:])}
}

func (w *amqpWire) text(m []byte) string { return amqpNames[amqpMethodOf(m)] }

func (w *amqpWire) expect() { w.awaited = true }

func (w *amqpWire) sent([]byte) {}

func (w *amqpWire) received(m []byte) (reply, complete bool) {
	method := amqpMethodOf(m)
	if !w.awaited || method == [2]uint16{} || method == [2]uint16{60, 60} {
		return false, false
	}
	w.awaited = false
	return true, true
}
