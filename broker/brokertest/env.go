package brokertest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// An env is the environment of one check. Its methods end the check if they fail.
type env struct {
	ctx       context.Context
	f         *Fixture
	caps      broker.Capabilities
	sources   []broker.Source // the first one is open before the check begins
	publisher broker.Publisher
	workers   []*runningWorker
	atEnd     []func()  // called before the workers are stopped
	leased    time.Time // when take got the last delivery, or its lease was renewed
}

// failure is the panic with which a check ends when it fails.
type failure struct{ err error }

// skipped is the panic with which a check ends when it finds out that it can't
// run. Its text is the reason.
type skipped string

func (e *env) fail(format string, args ...any) {
	panic(failure{fmt.Errorf(format, args...)})
}

// must ends the check if the call that what names has returned an error.
func (e *env) must(err error, what string) {
	if err == nil {
		return
	}
	err = fmt.Errorf("%s returned error %w, want none", what, err)
	// Adapters count a lease from their request, so it seems to end early.
	if held := time.Since(e.leased); errors.Is(err, broker.ErrLost) && !e.leased.IsZero() && e.caps.Lease > 0 && held > e.caps.Lease/2 {
		e.fail(testrun.TimeLimit+"the check has used %v of a lease of %v: %w", held, e.caps.Lease, err)
	}
	e.fail("%w", err)
}

// close closes all that the check has opened.
func (e *env) close() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), time.Minute)
	defer cancel()
	for _, f := range e.atEnd {
		f()
	}
	for _, w := range e.workers {
		_ = w.stop() // a check that cares about the error has stopped the worker itself
	}
	for _, s := range e.sources {
		if err := s.Close(ctx); err != nil {
			return testrun.Late(fmt.Errorf("Source.Close returned error %w, want none", err))
		}
	}
	if e.publisher != nil {
		if err := e.publisher.Close(ctx); err != nil {
			return testrun.Late(fmt.Errorf("Publisher.Close returned error %w, want none", err))
		}
	}
	return nil
}

// source opens another source.
func (e *env) source() broker.Source {
	s, err := e.f.Source(e.ctx)
	e.must(err, "Fixture.Source")
	e.sources = append(e.sources, s)
	return s
}

// openPublisher opens the publisher at the first call.
func (e *env) openPublisher() broker.Publisher {
	if e.publisher == nil {
		p, err := e.f.Publisher(e.ctx)
		e.must(err, "Fixture.Publisher")
		e.publisher = p
	}
	return e.publisher
}

// publish publishes messages, to the Fixture's topic by default.
func (e *env) publish(ms ...*yekbar.Message) {
	for _, m := range ms {
		if m.Topic == "" {
			m.Topic = e.f.Topic
		}
	}
	e.must(e.openPublisher().Publish(e.ctx, ms), "Publish")
}

// publishNumbered publishes messages with the IDs m-1 to m-n.
func (e *env) publishNumbered(n int) {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Payload: []byte("x")}
	}
	e.publish(ms...)
}

// publishKeyed is publishNumbered with a different ordering key for each message,
// so that no message waits for another one. It returns the IDs.
func (e *env) publishKeyed(n int) (ids []string) {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		id := "m-" + strconv.Itoa(i+1)
		ids = append(ids, id)
		ms[i] = &yekbar.Message{ID: id, OrderingKey: "k-" + strconv.Itoa(i+1), Payload: []byte("x")}
	}
	e.publish(ms...)
	return ids
}

// patience is how long something that must happen may take.
func (e *env) patience() time.Duration {
	if e.f.Patience > 0 {
		return e.f.Patience
	}
	return time.Minute
}

// afterLease is how long the redelivery of an unsettled message may take.
func (e *env) afterLease() time.Duration { return e.caps.Lease + e.patience() }

// receive calls Receive until it returns no ErrOutage, as a worker does. On a busy
// machine a broker can be unreachable for a moment, for example while it loads a
// consumer group. Checks of outages call Receive themselves.
func receive(ctx context.Context, s broker.Source, limit int) ([]broker.Delivery, error) {
	for {
		ds, err := s.Receive(ctx, limit)
		if !errors.Is(err, broker.ErrOutage) {
			return ds, err
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// take receives n deliveries within d.
func (e *env) take(s broker.Source, n int, d time.Duration) []broker.Delivery {
	ctx, cancel := context.WithTimeout(e.ctx, d)
	defer cancel()
	var ds []broker.Delivery
	for len(ds) < n {
		got, err := receive(ctx, s, n-len(ds))
		if err != nil {
			e.fail("Receive returned %d of %d expected deliveries within %v, and then error %w", len(ds), n, d, err)
		}
		if len(got) == 0 || len(got) > n-len(ds) {
			e.fail("Receive with limit %d returned %d deliveries and no error, want 1 to %d", n-len(ds), len(got), n-len(ds))
		}
		e.leased = time.Now()
		ds = append(ds, got...)
	}
	return ds
}

// one receives one delivery from the first source.
func (e *env) one() broker.Delivery { return e.take(e.sources[0], 1, e.patience())[0] }

// wantNone checks that s receives nothing for d. why completes the sentence "want no
// delivery, because …".
func (e *env) wantNone(s broker.Source, d time.Duration, why string) {
	ctx, cancel := context.WithTimeout(e.ctx, d)
	defer cancel()
	ds, err := receive(ctx, s, 10)
	if len(ds) > 0 {
		n, again := ds[0].Attempt()
		e.fail("Receive returned %d deliveries, the first %s (Attempt %d, redelivered %v); want none, because %s", len(ds), nameOf(ds[0]), n, again, why)
	}
	if err != nil && ctx.Err() == nil {
		e.fail("Receive returned error %w, want it to wait", err)
	}
}

// nameOf describes a delivery for error texts.
func nameOf(d broker.Delivery) string {
	m, err := d.Message()
	if err != nil {
		return "an undecodable message"
	}
	return fmt.Sprintf("message %q", m.ID)
}

// decode returns the delivery's message.
func (e *env) decode(d broker.Delivery) *yekbar.Message {
	m, err := d.Message()
	e.must(err, "Delivery.Message")
	return m
}

func (e *env) ack(ds ...broker.Delivery) {
	for _, d := range ds {
		if err := d.Ack(e.ctx); err != nil {
			e.must(err, "Ack of "+nameOf(d))
		}
	}
}

// wantLost checks that the delivery's Lost channel is closed.
func (e *env) wantLost(d broker.Delivery, when string) {
	select {
	case <-d.Lost():
	default:
		e.fail("the Lost channel of %s is open %s, want it closed", nameOf(d), when)
	}
}

// waitForLeaseEnd waits until the Lost channel of a delivery is closed.
func (e *env) waitForLeaseEnd(lost <-chan struct{}) {
	select {
	case <-lost:
	case <-time.After(e.afterLease()):
		e.fail("the Lost channel is still open %v after the delivery, want it closed after the lease of %v", e.afterLease(), e.caps.Lease)
	}
}

// eventually calls try until it is done, for as long as a redelivery may take.
func (e *env) eventually(what string, try func() (done bool, err error)) {
	limit := e.afterLease() + e.patience()
	end := time.Now().Add(limit)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	var last error
	for time.Now().Before(end) {
		done, err := try()
		if done {
			return
		}
		last = err
		<-tick.C
	}
	e.fail("this did not happen within %v: %s. The last error was: %v", limit, what, last)
}

// wantAllAcknowledged checks that the broker has no unacknowledged message left. If
// acknowledgements take effect in order, or are not confirmed, some messages may come
// once more.
func (e *env) wantAllAcknowledged() {
	s, quiet := e.source(), e.caps.Lease+e.caps.Lease/4+250*time.Millisecond
	if !e.caps.AckInOrder && e.caps.ConfirmsAck {
		e.wantNone(s, quiet, "all messages are acknowledged")
		return
	}

	// A new source may need longer than quiet for its first delivery. So a message that comes after
	// a quiet time is no fault. Only messages that keep coming are.
	for n := 0; ; n++ {
		ctx, cancel := context.WithTimeout(e.ctx, quiet)
		ds, err := receive(ctx, s, 10)
		over := ctx.Err() != nil
		cancel()
		if over && len(ds) == 0 {
			return
		}
		e.must(err, "Receive")
		e.ack(ds...)
		if n == 100 {
			e.fail("messages come again after 100 rounds of acknowledging all of them")
		}
	}
}
