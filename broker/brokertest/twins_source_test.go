package brokertest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// sourceTwins have wrong sources or wrong deliveries.
var sourceTwins = []twin{
	{name: "leaves the broker out of a queue ID", check: "only sources of one subscription share a queue ID", source: func() *wrongSource {
		return &wrongSource{queueID: "orders"}
	}},
	{name: "gives each source another queue ID", check: "only sources of one subscription share a queue ID", source: func() *wrongSource {
		return &wrongSource{queueID: rand.Text()}
	}},
	{name: "fills its limit with messages of any size", check: "Receive returns no more than ReceiveBytes", source: func() *wrongSource {
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			ds, err := s.Receive(ctx, limit)
			if err != nil || len(ds) == limit {
				return ds, err
			}
			more, err := s.Receive(ctx, limit-len(ds))
			return append(ds, more...), err
		}}
	}},
	{name: "acknowledges messages when it receives them", check: "an unsettled message is delivered again after its lease", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		_ = d.Ack(context.Background())
		return &wrongDelivery{lost: closed()}
	})},
	{name: "does nothing in Ack", check: "an acknowledged message is not delivered again", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{ack: func(context.Context) error { return nil }}
	})},
	{name: "acknowledges in Nack", check: "after Nack the message is delivered again", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{nack: func(ctx context.Context, _ time.Duration) error { return d.Ack(ctx) }}
	})},
	{name: "ignores the delay of Nack", check: "after Nack with a delay the message is not delivered earlier", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{nack: func(ctx context.Context, _ time.Duration) error { return d.Nack(ctx, 0) }}
	})},
	{name: "does nothing in Extend", check: "Extend renews the lease", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{extend: func(context.Context) error { return nil }}
	})},
	{name: "returns no error from an Extend that does nothing", rightSkips: true, check: "Extend returns an error if Extendable is not declared", source: func() *wrongSource {
		w := deliveries(func(broker.Delivery) *wrongDelivery {
			return &wrongDelivery{extend: func(context.Context) error { return nil }}
		})()
		w.caps = func(c *broker.Capabilities) { c.Extendable = false }
		return w
	}},
	{name: "never closes Lost", check: "an unsettled message is delivered again after its lease", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{lost: make(chan struct{})}
	})},
	{name: "returns no error from Ack after the lease", check: "an unsettled message is delivered again after its lease", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{ack: func(ctx context.Context) error { _ = d.Ack(ctx); return nil }}
	})},
	{name: "lets Ack succeed twice", check: "a delivery is settled once", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{ack: func(ctx context.Context) error {
			if err := d.Ack(ctx); !errors.Is(err, broker.ErrSettled) {
				return err
			}
			return nil
		}}
	})},
	{name: "lets simultaneous calls of Ack and Nack succeed", check: "of simultaneous calls that settle a delivery, one succeeds", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{nack: func(ctx context.Context, delay time.Duration) error {
			if err := d.Nack(ctx, delay); !errors.Is(err, broker.ErrSettled) {
				return err
			}
			return nil
		}}
	})},
	{name: "settles in an Ack that returns the context's error", check: "Ack with an ended context leaves the delivery unsettled", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{ack: func(ctx context.Context) error { return errors.Join(d.Ack(context.WithoutCancel(ctx)), ctx.Err()) }}
	})},
	{name: "ignores the limit of Receive", check: "Receive returns no more deliveries than its limit", source: func() *wrongSource {
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, _ int) ([]broker.Delivery, error) { return s.Receive(ctx, 5) }}
	}},
	{name: "fetches more messages than the limit of Receive", check: "Receive leaves all other messages to other sources", source: greedy},
	{name: "ignores the context of Receive", check: "Receive ends with its context and loses no message", source: func() *wrongSource {
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			return s.Receive(context.WithoutCancel(ctx), limit)
		}}
	}},
	{name: "loses the message that follows a cancelled Receive", check: "Receive ends with its context and loses no message", source: func() *wrongSource {
		cancelled := false
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			ds, err := s.Receive(ctx, limit)
			if len(ds) > 0 && cancelled {
				return s.Receive(ctx, limit)
			}
			cancelled = errors.Is(err, context.Canceled)
			return ds, err
		}}
	}},
	{name: "does nothing in Close, so Receive continues", check: "Receive ends when the source closes", source: func() *wrongSource {
		return &wrongSource{close: func(broker.Source, context.Context) error { return nil }}
	}},
	{name: "does nothing in Close, so messages stay with it", check: "Close gives unsettled messages back to the broker", source: func() *wrongSource {
		return &wrongSource{close: func(broker.Source, context.Context) error { return nil }}
	}},
	{name: "never closes Lost of messages that Receive returns during Close", check: "Close gives back the messages that Receive is about to return", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{lost: make(chan struct{})}
	})},
	{name: "returns other coordinates for each delivery of a message", check: "after Nack the message is delivered again", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{coordinates: func() string { n, _ := d.Attempt(); return d.Coordinates() + " " + strconv.Itoa(n) }}
	})},
	{name: "returns the same coordinates for all messages", check: "every message is delivered", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{coordinates: func() string { return "orders" }}
	})},
	{name: "says attempt 1 for every delivery", check: "after Nack the message is delivered again", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{attempt: func() (int, bool) { return 1, false }}
	})},
	{name: "counts attempts without declaring it", check: "every message is delivered", source: func() *wrongSource {
		return &wrongSource{caps: func(c *broker.Capabilities) { c.Counts = false }}
	}},
	{name: "declares an order that it does not keep", check: "messages come in the declared order", source: func() *wrongSource {
		return &wrongSource{caps: func(c *broker.Capabilities) { c.Order = broker.Total }}
	}, sourceCaps: func(c *broker.Capabilities) { c.Order = broker.PerKey }},
	{name: "declares AckInOrder, but acknowledges out of order", check: "later acknowledgements take effect, unless AckInOrder is declared", source: func() *wrongSource {
		return &wrongSource{caps: func(c *broker.Capabilities) { c.AckInOrder = true }}
	}},
	{name: "acknowledges in order without declaring it", check: "later acknowledgements take effect, unless AckInOrder is declared", source: func() *wrongSource {
		return &wrongSource{caps: func(c *broker.Capabilities) { c.AckInOrder = false }}
	}, sourceCaps: func(c *broker.Capabilities) { c.AckInOrder = true }},
	{name: "leaves a goroutine after Close", leaks: true, check: goroutineCheck.name, source: func() *wrongSource {
		return &wrongSource{close: func(s broker.Source, ctx context.Context) error {
			go func() { <-ctx.Done(); select {} }()
			return s.Close(ctx)
		}}
	}},
	{name: "starts a goroutine for each delivery", leaks: true, check: "a message can be redelivered a thousand times", source: deliveries(func(broker.Delivery) *wrongDelivery {
		go func() { select {} }()
		return &wrongDelivery{}
	})},
	{name: "invents an ID for a message without one", check: "a message without an ID gets none", source: messages(func(m *yekbar.Message) {
		if m.ID == "" {
			m.ID = "guessed"
		}
	})},
	{name: "changes the case of IDs", check: "a message keeps its fields", source: messages(func(m *yekbar.Message) { m.ID = string(bytes.ToLower([]byte(m.ID))) })},
	{name: "drops the fraction of the time's seconds", check: "a message keeps its fields", source: messages(func(m *yekbar.Message) { m.Time = m.Time.Truncate(time.Second) })},
	{name: "keeps one value of each header", check: "headers are kept byte for byte", source: messages(func(m *yekbar.Message) { m.Header.Set("Trace", m.Header.Get("Trace")) })},
	{name: "ignores the case of header names", check: "headers are kept byte for byte", source: messages(func(m *yekbar.Message) {
		for i := range m.Header {
			if m.Header[i].Name == "trace" {
				m.Header[i].Name = "Trace"
			}
		}
	})},
	{name: "truncates payloads", check: "a payload of the largest size is delivered", source: messages(func(m *yekbar.Message) { m.Payload = m.Payload[:min(len(m.Payload), 1000)] })},
	{name: "refuses empty payloads", check: "an empty payload is delivered", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{message: func() (*yekbar.Message, error) {
			m, err := d.Message()
			if err == nil && len(m.Payload) == 0 {
				return nil, errors.New("no payload")
			}
			return m, err
		}}
	})},
	{name: "returns an empty message for undecodable bytes", check: "a message that can't be decoded is delivered with its raw bytes", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{message: func() (*yekbar.Message, error) { return &yekbar.Message{}, nil }}
	})},
	{name: "returns no raw bytes", check: "a message that can't be decoded is delivered with its raw bytes", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{raw: func() []byte { return nil }}
	})},
	{name: "returns the same message to each caller", check: "Message returns a new copy each time", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		m, err := d.Message()
		return &wrongDelivery{message: func() (*yekbar.Message, error) { return m, err }}
	})},
	{name: "returns ErrLost without ErrOutage from Extend during an outage", check: "an outage of the broker that outlasts the lease costs no attempt", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{Delivery: d, extend: func(ctx context.Context) error {
			if err := d.Extend(ctx); err != nil {
				return broker.ErrLost
			}
			return nil
		}}
	})},
	{name: "returns another error than ErrOutage during an outage", check: "after an outage the open source and publisher work again", source: func() *wrongSource {
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			ds, err := s.Receive(ctx, limit)
			if errors.Is(err, broker.ErrOutage) {
				err = errors.New("EOF")
			}
			return ds, err
		}}
	}},
	{name: "returns ErrOutage only once during an outage", check: "an outage and its end are noticed without any message", source: func() *wrongSource {
		told := false
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			ds, err := s.Receive(ctx, limit)
			if !errors.Is(err, broker.ErrOutage) || !told {
				told = errors.Is(err, broker.ErrOutage)
				return ds, err
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}}
	}},
	{name: "returns ErrOutage after an outage until a message comes", check: "an outage and its end are noticed without any message", source: func() *wrongSource {
		var away error
		return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
			ds, err := s.Receive(ctx, limit)
			if errors.Is(err, broker.ErrOutage) || err == nil {
				away = err
			}
			if away != nil {
				return nil, away
			}
			return ds, err
		}}
	}},
	{name: "acknowledges all earlier messages as well", check: "acknowledging a later message does not settle one that is given back", source: ackingOthers(func(all []broker.Delivery, i int) []broker.Delivery { return all[:i] })},
	{name: "commits past a message that was given back", check: "acknowledging a later message does not settle one that is given back", source: committingPastNacks},
}

// greedy returns a source that fetches 100 messages, whatever the limit of Receive is.
func greedy() *wrongSource {
	var mu sync.Mutex
	var ahead []broker.Delivery
	return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
		mu.Lock()
		defer mu.Unlock()
		if len(ahead) == 0 {
			ds, err := s.Receive(ctx, 100)
			if err != nil {
				return nil, err
			}
			ahead = ds
		}
		n := min(limit, len(ahead))
		ds := slices.Clone(ahead[:n])
		ahead = ahead[n:]
		return ds, nil
	}}
}

// closed returns a closed channel.
func closed() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

// committingPastNacks returns a wrong source that keeps a message for a moment after Nack. An
// acknowledgement during that time covers the message too.
func committingPastNacks() *wrongSource {
	var givenBack atomic.Pointer[broker.Delivery]
	return deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{
			nack: func(ctx context.Context, delay time.Duration) error {
				givenBack.Store(&d)
				time.AfterFunc(10*time.Millisecond, func() { _ = d.Nack(ctx, delay) })
				return nil
			},
			ack: func(ctx context.Context) error {
				if earlier := givenBack.Swap(nil); earlier != nil {
					_ = (*earlier).Ack(ctx)
				}
				return d.Ack(ctx)
			},
		}
	})()
}
