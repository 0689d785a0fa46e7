package mqttbroker

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// With a keep-alive of one second, a silent server is left after two. A large message takes four.
const (
	bytesPerTenth = 10_000
	largePayload  = 40 * bytesPerTenth
)

// behindSlowLink returns a connection to the fake that carries 100 kB a second in each direction.
func (f *fake) behindSlowLink() Connection {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.t.Fatal(err)
	}
	var running sync.WaitGroup
	f.t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})

	carry := func(to, from net.Conn) {
		defer to.Close()
		buffer := make([]byte, bytesPerTenth)
		for range time.Tick(time.Second / 10) {
			n, err := from.Read(buffer)
			if _, writeErr := to.Write(buffer[:n]); err != nil || writeErr != nil {
				return
			}
		}
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", strings.TrimPrefix(f.url, "mqtt://"))
			if err != nil {
				client.Close()
				return
			}
			running.Go(func() { carry(server, client) })
			running.Go(func() { carry(client, server) })
		}
	})
	return Connection{Servers: []string{"mqtt://" + listener.Addr().String()}, KeepAlive: time.Second}
}

// newPublisher returns a publisher that is closed at the end of the test.
func (f *fake) newPublisher(c Connection) *Publisher {
	f.t.Helper()
	p, err := NewPublisher(withTimeout(f.t), PublisherConfig{Connection: c, Logger: new(log).logger()})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		if err := p.Close(withTimeout(f.t)); err != nil {
			f.t.Error(err)
		}
	})
	return p
}

func TestALargeMessageIsPublishedOverASlowLink(t *testing.T) {
	t.Parallel()
	f := startFake(t, nil)
	p := f.newPublisher(f.behindSlowLink())

	m := &yekbar.Message{ID: "1", Topic: "orders/1", Payload: make([]byte, largePayload)}
	if err := p.Publish(withTimeout(t), []*yekbar.Message{m}); err != nil {
		t.Error(err)
	}
}

func TestALargeMessageIsReceivedOverASlowLink(t *testing.T) {
	t.Parallel()
	f := startFake(t, func(c *client, got, answer *packets.ControlPacket) {
		if got.Type != packets.SUBSCRIBE {
			return
		}
		c.send(answer)
		*answer = packets.ControlPacket{}

		large := packets.NewControlPacket(packets.PUBLISH)
		m := large.Content.(*packets.Publish)
		m.Topic, m.QoS, m.PacketID, m.Payload = "orders/1", 1, 1, make([]byte, largePayload)
		m.Properties.SubscriptionIdentifier = got.Content.(*packets.Subscribe).Properties.SubscriptionIdentifier
		c.send(large)
	})
	config := f.config(new(log))
	config.Connection = f.behindSlowLink()

	if got, err := f.newSource(config).Receive(withTimeout(t), 1); err != nil || len(got) != 1 {
		t.Errorf("Receive returned %d messages and %v", len(got), err)
	}
}

func TestTheServerEndsTheConnectionAtAMessage(t *testing.T) {
	t.Parallel()
	disconnect := func(code byte) func(*client) {
		return func(c *client) {
			packet := packets.NewControlPacket(packets.DISCONNECT)
			packet.Content.(*packets.Disconnect).ReasonCode = code
			c.send(packet)
		}
	}
	for name, c := range map[string]struct {
		end                       func(*client)
		outage, hungUp, permanent bool
	}{
		"without a word": {end: func(c *client) { c.Close() }, outage: true, hungUp: true},
		"malformed":      {end: disconnect(packets.DisconnectMalformedPacket), outage: true, hungUp: true},
		"too large":      {end: disconnect(codeTooLarge), permanent: true},
		"a wrong topic":  {end: disconnect(packets.DisconnectTopicNameInvalid), permanent: true},
		"shutting down":  {end: disconnect(packets.DisconnectServerShuttingDown), outage: true},
		"silence":        {end: func(c *client) { _, _ = io.Copy(io.Discard, c) }, outage: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFake(t, func(client *client, got, answer *packets.ControlPacket) {
				if got.Type == packets.PUBLISH {
					*answer = packets.ControlPacket{}
					c.end(client)
				}
			})
			connection := f.connection()
			if name == "silence" {
				connection.KeepAlive = 2 * time.Second
			}

			err := f.newPublisher(connection).Publish(withTimeout(t), []*yekbar.Message{{ID: "1", Topic: "orders/1"}})
			permanent := yekbar.IsPermanent(err) || errors.Is(err, broker.ErrTooLarge)
			if errors.Is(err, broker.ErrOutage) != c.outage || errors.Is(err, broker.ErrHungUp) != c.hungUp || permanent != c.permanent {
				t.Errorf("Publish returned %v", err)
			}
		})
	}
}
