package push_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/push"
)

var quiet = slog.New(slog.DiscardHandler)

// callbacks is a client that fetches all messages, and calls back for each in a goroutine.
func callbacks(b *membroker.Broker) func(context.Context, *push.Source) error {
	return func(ctx context.Context, s *push.Source) error {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		from := b.Source("orders")
		for {
			ds, err := from.Receive(ctx, 1)
			if err != nil {
				return errors.Join(err, from.Close(context.Background()))
			}
			running.Go(func() { callBack(ctx, s, ds[0]) })
		}
	}
}

func callBack(ctx context.Context, s *push.Source, d broker.Delivery) {
	m, _ := d.Message() // the publisher of the fixture has made it
	attributes := map[string]string{}
	for _, f := range m.Header {
		attributes[f.Name] = string(f.Value)
	}
	it := push.Decode(yekbar.Message{Topic: m.Topic, Payload: m.Payload}, attributes, d.Coordinates())
	it.Attempt, _ = d.Attempt()
	it.ReceivedAt = d.(broker.Stamped).ReceivedAt()
	s.Deliver(ctx, []push.Item{it}, func(results []error) {
		if results[0] == nil {
			_ = d.Ack(ctx) // after a failure the message comes again
		} else {
			_ = d.Nack(ctx, 0)
		}
	})
}

func TestSuite(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		// A source that nobody reads gives its messages back, so that another gets them. That counts
		// as a delivery, so it must not happen in the check of the count.
		queueWait := 20 * time.Millisecond
		if strings.HasSuffix(t.Name(), "after_Nack_the_message_is_delivered_again") {
			queueWait = time.Hour
		}
		b := membroker.New(membroker.Config{Capabilities: broker.Capabilities{Counts: true, StableID: true}})
		send := func(ctx context.Context, m *yekbar.Message, attributes map[string]string) error {
			if m.Topic != "orders" {
				return broker.ErrUnroutable
			}
			out := &yekbar.Message{Topic: m.Topic, Payload: m.Payload}
			for name, value := range attributes {
				out.Header.Add(name, value)
			}
			return b.Publisher().Publish(ctx, []*yekbar.Message{out})
		}
		outage := func(on bool) func() error {
			return func() error {
				b.SetOutage(on)
				return nil
			}
		}
		return &brokertest.Fixture{
			Topic: "orders", Unroutable: "missing", Stop: outage(true), Start: outage(false), HeaderValues: [][]byte{{0xff, 0}, []byte("é")},
			FetchesAhead: "the client calls back for all messages",
			Source: func(context.Context) (broker.Source, error) {
				return push.New(push.Config{Subscription: "orders", Loop: callbacks(b), Counts: true, QueueWait: queueWait, Logger: quiet})
			},
			Publisher: func(context.Context) (broker.Publisher, error) {
				return &push.Publisher{Send: send, MaxPayload: 512 << 10}, nil
			},
			PublishUndecodable: func(ctx context.Context) ([]byte, error) {
				m := &yekbar.Message{Topic: "orders", Payload: []byte(`{"id":`)}
				return m.Payload, send(ctx, m, map[string]string{"content-type": "application/cloudevents+json"})
			},
		}
	})
}
