package brokertest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// deliveryChecks test Source.Receive.
var deliveryChecks = []check{
	{name: "every message is delivered", run: allDelivered},
	{name: "messages come in the declared order", needs: needOrder, run: ordered},
	{name: "Receive returns no more deliveries than its limit", run: receiveLimit},
	{name: "Receive returns no more than ReceiveBytes", run: receiveBytes, alone: true},
	{name: "Receive leaves all other messages to other sources", needs: needShared, run: receiveShares},
	{name: "Receive ends with its context and loses no message", run: receiveContext},
	{name: "Receive ends when the source closes", run: receiveClosed},
}

func allDelivered(e *env) {
	const n = 50
	e.publishNumbered(n)
	seen, coordinates := map[string]bool{}, map[string]string{}
	for len(seen) < n {
		d := e.one()
		m := e.decode(d)
		if m.Topic != e.f.Topic {
			e.fail("message %q has the topic %q, want %q", m.ID, m.Topic, e.f.Topic)
		}
		if other, taken := coordinates[d.Coordinates()]; e.caps.StableID && taken && other != m.ID {
			e.fail("messages %q and %q have the same coordinates %q; the source declares StableID, so they must differ", other, m.ID, d.Coordinates())
		}
		coordinates[d.Coordinates()] = m.ID
		seen[m.ID] = true
		if k, _ := d.Attempt(); e.caps.Counts != (k > 0) {
			e.fail("Attempt returned %d, but the source declares Counts %v; want a positive number exactly if it does", k, e.caps.Counts)
		}
		e.ack(d)
	}
}

func ordered(e *env) {
	const n = 60
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i), OrderingKey: fmt.Sprintf("k-%d", i%3), Payload: []byte{byte(i)}}
	}
	e.publish(ms...)
	last := map[string]int{} // by key: the number of the last message, from 1
	for range n {
		d := e.one()
		m := e.decode(d)
		key := ""
		if e.caps.Order == broker.PerKey {
			key = m.OrderingKey
		}
		at := int(m.Payload[0]) + 1
		if at <= last[key] {
			e.fail("message number %d came after number %d (ordering key %q), want the order in which they were published", at, last[key], m.OrderingKey)
		}
		last[key] = at
		e.ack(d)
	}
}

func receiveLimit(e *env) {
	e.publishNumbered(10)
	ctx, cancel := context.WithTimeout(e.ctx, e.patience())
	defer cancel()
	for n := 0; n < 10; {
		ds, err := receive(ctx, e.sources[0], 3)
		e.must(err, "Receive")
		if len(ds) < 1 || len(ds) > 3 {
			e.fail("Receive with limit 3 returned %d deliveries, want 1 to 3", len(ds))
		}
		n += len(ds)
		e.ack(ds...)
	}
}

// receiveBytes sends a small message first, which misleads sources that guess sizes.
func receiveBytes(e *env) {
	size := min(cmp.Or(e.openPublisher().MaxSize(), 1<<20), 1<<20) * 15 / 16 // leaves room for headers
	if size < 100<<10 {
		panic(skipped("Publisher.MaxSize is small"))
	}
	e.publishNumbered(1)
	e.ack(e.one())
	most := broker.ReceiveBytes/size + 1
	payload, n := bytes.Repeat([]byte("x"), size), most+3
	for i := range n {
		id := fmt.Sprintf("large-%d", i)
		e.publish(&yekbar.Message{ID: id, OrderingKey: id, Payload: payload})
	}
	ctx, cancel := context.WithTimeout(e.ctx, e.patience())
	defer cancel()
	for seen := map[string]bool{}; len(seen) < n; {
		ds, err := receive(ctx, e.sources[0], n)
		e.must(err, "Receive")
		if len(ds) > most {
			e.fail("Receive returned %d messages of %d bytes, want at most %d: see broker.ReceiveBytes", len(ds), size, most)
		}
		for _, d := range ds {
			m := e.decode(d)
			if !bytes.Equal(m.Payload, payload) {
				e.fail("message %q arrived with %d of %d bytes or with other content, want it unchanged", m.ID, len(m.Payload), size)
			}
			seen[m.ID] = true
			if err := d.Ack(ctx); !errors.Is(err, broker.ErrLost) { // so many bytes can outlast a short lease
				e.must(err, "Ack")
			}
		}
	}
}

// receiveShares finds sources that fetch more messages than the limit of Receive. A
// second source would have to wait for these until their lease ends.
func receiveShares(e *env) {
	other := e.source()
	e.publishNumbered(10)
	mine := e.take(e.sources[0], 3, e.patience())
	start := time.Now()
	limit := e.withinLease()
	theirs := e.take(other, 7, limit)
	if d := time.Since(start); d > limit {
		e.fail("the first source was asked for 3 of 10 messages, and the second one got the other 7 after %v; want less than %v", d, limit)
	}
	e.ack(append(mine, theirs...)...)
}

// withinLease is how long a message may take that no other source holds. It is shorter
// than the lease, if there is one.
func (e *env) withinLease() time.Duration {
	if e.caps.Lease > 0 {
		return e.caps.Lease * 3 / 4
	}
	return e.patience()
}

func receiveContext(e *env) {
	ctx, cancel := context.WithCancel(e.ctx)
	ended := make(chan error, 1)
	go func() {
		_, err := e.sources[0].Receive(ctx, 5)
		ended <- err
	}()
	cancel()
	select {
	case err := <-ended:
		if !errors.Is(err, context.Canceled) {
			e.fail("Receive with a cancelled context returned error %v, want context.Canceled", err)
		}
	case <-time.After(e.patience()):
		e.fail("Receive still waits %v after its context was cancelled", e.patience())
	}
	if ds, err := e.sources[0].Receive(ctx, 1); !errors.Is(err, context.Canceled) || len(ds) > 0 {
		e.fail("Receive with a context that had ended returned %d deliveries and error %v, want none and context.Canceled", len(ds), err)
	}
	// The next message must not get lost in the request that was cancelled.
	e.publishNumbered(1)
	e.ack(e.take(e.sources[0], 1, e.withinLease())...)
}

func receiveClosed(e *env) {
	s := e.source()
	ended := make(chan error, 1)
	go func() {
		_, err := s.Receive(e.ctx, 1)
		ended <- err
	}()
	e.must(s.Close(e.ctx), "Source.Close")
	select {
	case err := <-ended:
		if !errors.Is(err, broker.ErrClosed) {
			e.fail("Receive returned error %v when its source was closed, want ErrClosed", err)
		}
	case <-time.After(e.patience()):
		e.fail("Receive still waits %v after its source was closed", e.patience())
	}
	if _, err := s.Receive(e.ctx, 1); !errors.Is(err, broker.ErrClosed) {
		e.fail("Receive after Close returned error %v, want ErrClosed", err)
	}
	e.must(s.Close(e.ctx), "the second Source.Close")
}
