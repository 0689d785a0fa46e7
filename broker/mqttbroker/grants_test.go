package mqttbroker

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// NewSource returns an error if the server grants less than the subscription needs.
// The error says what to change.
func TestLessGrantedIsRefused(t *testing.T) {
	t.Parallel()
	plain := func(*SourceConfig) {}
	for name, test := range map[string]struct {
		connack func(*packets.Properties)
		suback  byte
		config  func(*SourceConfig)
		want    string
	}{
		"QoS 0 for the subscription": {func(*packets.Properties) {}, 0, plain, "max_qos"},
		"QoS 0 for the client":       {func(p *packets.Properties) { p.MaximumQOS = new(byte(0)) }, 1, plain, "max_qos"},
		"no shared subscriptions":    {func(p *packets.Properties) { p.SharedSubAvailable = new(byte(0)) }, 1, func(c *SourceConfig) { c.Group = "g" }, "leave out Group"},
		"no wildcards":               {func(p *packets.Properties) { p.WildcardSubAvailable = new(byte(0)) }, 1, plain, "name each topic"},
		"no retained messages":       {func(p *packets.Properties) { p.RetainAvailable = new(byte(0)) }, 1, func(c *SourceConfig) { c.Retained = true }, "leave out Retained"},
		"a shorter session":          {func(p *packets.Properties) { p.SessionExpiryInterval = new(uint32(60)) }, 1, func(c *SourceConfig) { c.SessionExpiry = time.Hour }, "SessionExpiry is 1h0m0s: set it to 1m0s"},
		"not authorized":             {func(*packets.Properties) {}, 0x87, plain, "not authorized"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFake(t, func(_ *client, _, answer *packets.ControlPacket) {
				switch a := answer.Content.(type) {
				case *packets.Connack:
					test.connack(a.Properties)
				case *packets.Suback:
					a.Reasons[0] = test.suback
				}
			})
			c := f.config(&log{})
			test.config(&c)
			s, err := NewSource(withTimeout(t), c)
			if err == nil {
				t.Fatalf("the source has subscribed; Close: %v", s.Close(withTimeout(t)))
			}
			if !strings.Contains(err.Error(), test.want) || errors.Is(err, broker.ErrOutage) {
				t.Errorf("want %q and no outage, got: %v", test.want, err)
			}
		})
	}
}

// With the default of SessionExpiry, the server may grant less.
func TestDefaultExpiryAcceptsLess(t *testing.T) {
	t.Parallel()
	f := startFake(t, func(_ *client, _, answer *packets.ControlPacket) {
		if a, ok := answer.Content.(*packets.Connack); ok {
			a.Properties.SessionExpiryInterval = new(uint32(60))
		}
	})
	var said log
	s := f.newSource(f.config(&said))
	if got := s.Capabilities().Redelivery; got != time.Minute || !strings.Contains(said.String(), "granted=1m0s") {
		t.Errorf("Redelivery is %v, want 1m0s; logged: %s", got, &said)
	}
}

// If the server refuses a subscription while the worker runs, it is an outage: the
// server may read its rights from a database that is not available.
func TestSubscriptionRefusedLater(t *testing.T) {
	t.Parallel()
	var refuses atomic.Bool
	f := startFake(t, func(c *client, got, answer *packets.ControlPacket) {
		if a, ok := answer.Content.(*packets.Suback); ok && refuses.Load() {
			a.Reasons[0] = 0x87
		}
		if got.Type == packets.PUBACK {
			refuses.Store(true)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
		if got.Type == packets.SUBSCRIBE && !refuses.Load() {
			c.send(answer)
			c.publish("orders/1", 1, false, nil)
			*answer = packets.ControlPacket{}
		}
	})
	s := f.newSource(f.config(&log{}))
	ctx := withTimeout(t)
	ds, err := s.Receive(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := ds[0].Ack(ctx); err != nil && !errors.Is(err, broker.ErrLost) {
		t.Fatal(err)
	}
	for {
		if ds, err = s.Receive(ctx, 1); !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("refused while it runs, Receive returned %d deliveries and %v", len(ds), err)
		}
		if strings.Contains(err.Error(), "not authorized") {
			break
		}
		<-time.After(time.Millisecond)
	}
	refuses.Store(false)
	for errors.Is(err, broker.ErrOutage) {
		<-time.After(time.Millisecond)
		ds, err = s.Receive(ctx, 1)
	}
	if err != nil || len(ds) != 1 {
		t.Errorf("allowed again, Receive returned %d deliveries and %v", len(ds), err)
	}
}

// If the server permits no QoS 1, the message is not the cause. A publisher doesn't
// start, and a running one has an outage.
func TestPublisherWithoutQoS1(t *testing.T) {
	t.Parallel()
	var lowers atomic.Bool
	f := startFake(t, func(c *client, got, answer *packets.ControlPacket) {
		switch got.Type {
		case packets.CONNECT:
			if lowers.Load() {
				answer.Content.(*packets.Connack).Properties.MaximumQOS = new(byte(0))
			}
		case packets.PUBLISH:
			if !lowers.Swap(true) {
				c.send(answer)
				if err := c.Close(); err != nil {
					t.Error(err)
				}
			}
		}
	})
	p, err := NewPublisher(withTimeout(t), PublisherConfig{Connection: f.connection(), Logger: (&log{}).logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := p.Close(withTimeout(t)); err != nil {
			t.Error(err)
		}
	}()
	first := p.conn
	eventually(t, "the publisher says what to change", func() bool {
		err := p.Publish(withTimeout(t), []*yekbar.Message{{ID: "m", Topic: "t"}})
		if err != nil && (!errors.Is(err, broker.ErrOutage) || yekbar.IsPermanent(err)) {
			t.Fatalf("Publish returned %v, want an outage", err)
		}
		return err != nil && strings.Contains(err.Error(), "max_qos")
	})
	// This is a call that began on the first connection, and sends on the second.
	if err := p.publish(withTimeout(t), first, &yekbar.Message{ID: "m", Topic: "t"}); !errors.Is(err, broker.ErrOutage) || yekbar.IsPermanent(err) {
		t.Errorf("a call from before the server changed returned %v, want an outage", err)
	}
	late, err := NewPublisher(withTimeout(t), PublisherConfig{Connection: f.connection(), Logger: (&log{}).logger()})
	if err == nil {
		t.Fatalf("NewPublisher succeeded; Close: %v", late.Close(withTimeout(t)))
	}
	if errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "max_qos") {
		t.Errorf("NewPublisher returned %v", err)
	}
}
