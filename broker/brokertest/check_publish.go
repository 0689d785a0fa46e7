package brokertest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// publishChecks test what Publisher.Publish returns, and what it publishes, if some of its
// messages fail.
var publishChecks = []check{
	{name: "a message that is too large fails alone", run: tooLarge},
	{name: "a message with large headers is delivered, or fails alone", run: largeHeaders},
	{name: "after a failed message, KeepingOrder publishes no later one of its key", run: keyStops},
	{name: "a message that can't be routed fails alone", needs: needUnroutable, run: unroutable},
	{name: "Publish after Close returns ErrClosed", run: publisherClosed},
}

// maxSize returns the size of the largest payload. If it is unknown, the check is skipped.
func (e *env) maxSize() int {
	size := e.openPublisher().MaxSize()
	if size == 0 {
		panic(skipped("Publisher.MaxSize is unknown"))
	}
	return size
}

func tooLarge(e *env) {
	size := e.maxSize()
	ms := []*yekbar.Message{
		{ID: "m-1", Topic: e.f.Topic},
		{ID: "m-2", Topic: e.f.Topic, Payload: make([]byte, size+64<<10)},
		{ID: "m-3", Topic: e.f.Topic},
	}
	e.wantSecondFailed(e.openPublisher().Publish(e.ctx, ms), broker.ErrTooLarge)
	e.wantOthersDelivered()
}

// largeHeaders finds adapters that check the size of the payload only. Some brokers
// close the connection when the headers are too large, and other messages then fail
// on it.
func largeHeaders(e *env) {
	for _, size := range []int{70 << 10, 3 << 20} {
		name := func(i int) string { return fmt.Sprintf("%d-%d", size, i) }
		ms := make([]*yekbar.Message, 3)
		for i := range ms {
			ms[i] = &yekbar.Message{ID: name(i), Topic: e.f.Topic}
		}
		ms[1].Header.Add("x-large", strings.Repeat("h", size))
		want := []string{name(0), name(1), name(2)}
		if err := e.openPublisher().Publish(e.ctx, ms); err != nil {
			reason := broker.ErrTooLarge
			if p := (*broker.PublishError)(nil); errors.As(err, &p) && yekbar.IsPermanent(p.Failed[1]) {
				reason = p.Failed[1] // any permanent error will do
			}
			e.wantSecondFailed(err, reason)
			want = []string{name(0), name(2)}
		}
		var came []string
		for len(came) < len(want) { // one at a time: a large one may take all of a short lease
			d := e.one()
			id := e.decode(d).ID
			if err := d.Ack(e.ctx); errors.Is(err, broker.ErrLost) {
				continue // it is delivered again
			} else if err != nil {
				e.fail("Ack of message %q returned error %w, want none", id, err)
			}
			came = append(came, id)
		}
		slices.Sort(came)
		if !slices.Equal(came, want) {
			e.fail("the messages %q were delivered, want %q", came, want)
		}
	}
}

func keyStops(e *env) {
	p := e.openPublisher()
	if k, ok := p.(broker.KeepingOrder); !ok || !k.KeepsOrder() {
		panic(skipped("the publisher does not implement broker.KeepingOrder"))
	}
	size := e.maxSize()
	ms := []*yekbar.Message{
		{ID: "a-1", OrderingKey: "a"}, {ID: "b-1", OrderingKey: "b"},
		{ID: "a-2", OrderingKey: "a", Payload: make([]byte, size+64<<10)},
		{ID: "a-3", OrderingKey: "a"}, {ID: "b-2", OrderingKey: "b"}, {ID: "a-4", OrderingKey: "a"}, {ID: "c-1"},
	}
	for _, m := range ms {
		m.Topic = e.f.Topic
	}
	err := p.Publish(e.ctx, ms)
	var failed *broker.PublishError
	if !errors.As(err, &failed) || !errors.Is(failed.Failed[2], broker.ErrTooLarge) {
		e.fail("Publish returned error %v, want a *PublishError with ErrTooLarge for message 2, \"a-2\"", err)
	}
	for i, m := range ms {
		stopped := m.OrderingKey == "a" && i >= 2 // a-2 and the later ones of its key
		if confirmed := slices.Contains(failed.Confirmed, i); confirmed == stopped || stopped != (failed.Failed[i] != nil) {
			e.fail("Publish says of message %q: confirmed %v, failed with %v; want confirmed %v, because \"a-2\" failed", m.ID, confirmed, failed.Failed[i], !stopped)
		}
	}
	for range 4 {
		d := e.one()
		if id := e.decode(d).ID; id == "a-2" || id == "a-3" || id == "a-4" {
			e.fail("message %q was delivered, but \"a-2\" failed; want neither it nor a later message of its key", id)
		}
		e.ack(d)
	}
	e.wantNone(e.sources[0], 500*time.Millisecond, "the other messages failed, or follow a failed one of their key")
}

func unroutable(e *env) {
	ms := []*yekbar.Message{{ID: "m-1", Topic: e.f.Topic}, {ID: "m-2", Topic: e.f.Unroutable}, {ID: "m-3", Topic: e.f.Topic}}
	e.wantSecondFailed(e.openPublisher().Publish(e.ctx, ms), broker.ErrUnroutable)
	e.wantOthersDelivered()
}

// wantSecondFailed checks the error of a Publish of three messages: the second one failed
// because of reason, and the others are confirmed.
func (e *env) wantSecondFailed(err error, reason error) {
	var p *broker.PublishError
	if !errors.As(err, &p) || !errors.Is(err, reason) {
		e.fail("Publish returned error %v, want a *PublishError that wraps %v", err, reason)
	}
	if len(p.Failed) != 1 || !errors.Is(p.Failed[1], reason) {
		e.fail("PublishError.Failed is %v, want message 1 only, with %v", p.Failed, reason)
	}
	if errors.Is(err, broker.ErrOutage) {
		e.fail("Publish returned error %v, which wraps ErrOutage; but the message itself is the reason", err)
	}
	confirmed := slices.Sorted(slices.Values(p.Confirmed))
	if !slices.Equal(confirmed, []int{0, 2}) {
		e.fail("PublishError.Confirmed is %v, want 0 and 2", confirmed)
	}
}

func (e *env) wantOthersDelivered() {
	for _, d := range e.take(e.sources[0], 2, e.patience()) {
		if id := e.decode(d).ID; id != "m-1" && id != "m-3" {
			e.fail("message %q was delivered, want only \"m-1\" and \"m-3\"", id)
		}
		e.ack(d)
	}
}

func publisherClosed(e *env) {
	p := e.openPublisher()
	e.must(p.Close(e.ctx), "Publisher.Close")
	if err := p.Publish(e.ctx, []*yekbar.Message{{ID: "m-1", Topic: e.f.Topic}}); !errors.Is(err, broker.ErrClosed) {
		e.fail("Publish after Close returned error %v, want ErrClosed", err)
	}
}
