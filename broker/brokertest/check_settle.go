package brokertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// settleChecks test Ack, Nack, Extend and the lease of a Delivery.
var settleChecks = []check{
	{name: "an acknowledged message is not delivered again", lease: true, run: acked},
	{name: "after Nack the message is delivered again", run: nacked},
	{name: "after Nack with a delay the message is not delivered earlier", needs: needDelay, run: nackDelay},
	{name: "an unsettled message is delivered again after its lease", needs: needLease, lease: true, run: leaseEnds},
	{name: "Extend renews the lease", needs: needExtend, lease: true, run: extend},
	{name: "Extend returns an error if Extendable is not declared", needs: needNoExtend, run: noExtend},
	{name: "later acknowledgements take effect, unless AckInOrder is declared", lease: true, run: ackOutOfOrder},
	{name: "acknowledging a later message does not settle one that is given back", lease: true, run: laterAcknowledged},
	{name: "a delivery is settled once", lease: true, run: settledOnce},
	{name: "of simultaneous calls that settle a delivery, one succeeds", run: settledConcurrently},
	{name: "Ack with an ended context leaves the delivery unsettled", run: settleCancelled},
	{name: "a message can be redelivered a thousand times", run: manyRedeliveries},
}

func acked(e *env) {
	e.publishNumbered(3)
	e.ack(e.take(e.sources[0], 3, e.patience())...)
	e.wantNone(e.sources[0], e.caps.Lease+e.caps.Lease/2+500*time.Millisecond, "all messages are acknowledged")
}

func nacked(e *env) {
	e.publishNumbered(1)
	first := e.one()
	m := e.decode(first)
	e.must(first.Nack(e.ctx, 0), "Nack")
	again := e.one()
	if m2 := e.decode(again); m2.ID != m.ID || !bytes.Equal(first.Raw(), again.Raw()) {
		e.fail("after Nack of message %q, message %q came with the raw bytes %q; want the same message with %q", m.ID, m2.ID, again.Raw(), first.Raw())
	}
	n, redelivered := again.Attempt()
	if e.caps.Counts && n != 2 {
		e.fail("Attempt of the second delivery returned %d, want 2", n)
	}
	if e.caps.StableID && again.Coordinates() != first.Coordinates() {
		e.fail("the coordinates of the first delivery are %q, and of the second %q; the source declares StableID, so they must be equal", first.Coordinates(), again.Coordinates())
	}
	if e.caps.Counts && !redelivered {
		e.fail("Attempt of the second delivery returned redelivered false, want true")
	}
	e.ack(again)
}

func nackDelay(e *env) {
	const delay = 1500 * time.Millisecond
	e.publishNumbered(1)
	d := e.one()
	start := time.Now()
	e.must(d.Nack(e.ctx, delay), "Nack")
	again := e.one()
	if took := time.Since(start); took < delay-100*time.Millisecond {
		e.fail("after Nack with a delay of %v the message came again after %v, want no earlier than the delay", delay, took)
	}
	e.ack(again)
}

func leaseEnds(e *env) {
	e.publishNumbered(1)
	d := e.one()
	e.waitForLeaseEnd(d.Lost())
	if err := d.Ack(e.ctx); !errors.Is(err, broker.ErrLost) {
		e.fail("Ack after the lease returned error %v, want ErrLost", err)
	}
	if err := d.Nack(e.ctx, 0); !errors.Is(err, broker.ErrLost) {
		e.fail("Nack after the lease returned error %v, want ErrLost", err)
	}
	if err := d.Extend(e.ctx); err == nil {
		e.fail("Extend after the lease returned no error, want one")
	}
	e.ack(e.take(e.sources[0], 1, e.afterLease())...)
	e.wantNone(e.sources[0], e.caps.Lease+500*time.Millisecond, "the second delivery was acknowledged")
}

func extend(e *env) {
	e.publishNumbered(1)
	d := e.one()
	other := e.source()
	tick := time.NewTicker(e.caps.Lease / 4)
	defer tick.Stop()
	end := time.Now().Add(e.caps.Lease * 5 / 2)
	for time.Now().Before(end) {
		<-tick.C
		e.must(d.Extend(e.ctx), "Extend")
		e.leased = time.Now()
		e.wantNone(other, 10*time.Millisecond, "Extend has renewed the lease of the only message")
	}
	select {
	case <-d.Lost():
		e.fail("the Lost channel is closed although Extend renewed the lease, want it open")
	default:
	}
	e.ack(d)
	e.wantNone(other, e.caps.Lease+500*time.Millisecond, "the message is acknowledged")
}

func noExtend(e *env) {
	e.publishNumbered(1)
	d := e.one()
	if err := d.Extend(e.ctx); err == nil {
		e.fail("Extend returned no error, but the source does not declare Extendable; want an error")
	}
	e.ack(d)
}

// ackOutOfOrder acknowledges two messages behind an unsettled one. With AckInOrder all
// three are delivered again, otherwise only the first.
func ackOutOfOrder(e *env) {
	s := e.source()
	e.publishInOneRow("m-1", "m-2", "m-3")
	ds := e.take(s, 3, e.patience())
	unsettled := e.decode(ds[0]).ID
	e.ack(ds[1:]...)
	e.must(s.Close(e.ctx), "Source.Close")
	want := 1
	if e.caps.AckInOrder {
		want = 3
	}
	for _, d := range e.take(e.sources[0], want, e.afterLease()) {
		if id := e.decode(d).ID; id != unsettled && want == 1 {
			e.fail("message %q came again although it was acknowledged, want only the unsettled %q", id, unsettled)
		}
		e.ack(d)
	}
	e.wantNone(e.sources[0], e.caps.Lease+500*time.Millisecond, "all messages are acknowledged")
}

// laterAcknowledged gives a message back, and acknowledges the one that was delivered after it.
// An adapter that then commits its position past the first message loses that message.
func laterAcknowledged(e *env) {
	first := e.sources[0]

	// The acknowledgement comes before Nack, and the same source gets the message again.
	e.publishInOneRow("m-1", "m-2")
	ds := e.takeOnly(first, "m-1", "m-2")
	givenBack := e.decode(ds[0]).ID
	e.ack(ds[1])
	e.must(ds[0].Nack(e.ctx, 0), "Nack after the Ack of a later message")
	e.ack(e.takeOnly(first, givenBack)...)

	// Now the acknowledgement comes after Nack. A source may repeat a message from its own memory.
	// So only another source shows that the broker still has it.
	e.publishInOneRow("m-3", "m-4")
	ds = e.takeOnly(first, "m-3", "m-4")
	givenBack = e.decode(ds[0]).ID
	e.must(ds[0].Nack(e.ctx, 0), "Nack")

	// With AckInOrder, Nack may have given the later message back too.
	err := ds[1].Ack(e.ctx)
	if !e.caps.AckInOrder || !errors.Is(err, broker.ErrLost) {
		e.must(err, "Ack after the Nack of an earlier message")
	}
	e.must(first.Close(e.ctx), "Source.Close")

	second := e.source()
	e.ack(e.takeOnly(second, givenBack)...)
	e.must(second.Close(e.ctx), "Source.Close")
	e.wantAllAcknowledged()
}

// publishInOneRow publishes messages that one source can hold at the same time. With AckInOrder,
// their acknowledgements depend on each other.
func (e *env) publishInOneRow(ids ...string) {
	key := "" // with one key, a broker with order by key might deliver one message at a time
	if e.caps.AckInOrder {
		key = "k" // acknowledgements are in order within a partition, so all must be in one
	}
	for _, id := range ids {
		e.publish(&yekbar.Message{ID: id, OrderingKey: key})
	}
}

// takeOnly receives the messages with these IDs, and returns them in the order of their arrival.
// All other messages must have been acknowledged. If the adapter's capabilities allow such a
// message to come again, takeOnly acknowledges it again.
func (e *env) takeOnly(s broker.Source, ids ...string) []broker.Delivery {
	ctx, cancel := context.WithTimeout(e.ctx, e.afterLease())
	defer cancel()

	mayRepeat := e.caps.AckInOrder || !e.caps.ConfirmsAck
	missing := slices.Clone(ids)
	var taken []broker.Delivery
	for len(missing) > 0 {
		ds, err := receive(ctx, s, len(missing))
		if err != nil {
			e.fail("the unacknowledged messages %q were not delivered within %v; Receive returned error %w", missing, e.afterLease(), err)
		}
		e.leased = time.Now()

		for _, d := range ds {
			id := e.decode(d).ID
			switch i := slices.Index(missing, id); {
			case i >= 0:
				missing = slices.Delete(missing, i, i+1)
				taken = append(taken, d)
			case mayRepeat:
				e.ack(d)
			default:
				e.fail("message %q came again, want only the unacknowledged messages %q", id, missing)
			}
		}
	}
	return taken
}

func settledOnce(e *env) {
	for i, nackFirst := range []bool{false, true} {
		e.publish(&yekbar.Message{ID: fmt.Sprintf("m-%d", i)})
		d := e.one()
		if nackFirst {
			e.must(d.Nack(e.ctx, 0), "Nack")
		} else {
			e.ack(d)
		}
		if err := d.Ack(e.ctx); !errors.Is(err, broker.ErrSettled) {
			e.fail("Ack of a settled delivery returned error %v, want ErrSettled", err)
		}
		if err := d.Nack(e.ctx, 0); !errors.Is(err, broker.ErrSettled) {
			e.fail("Nack of a settled delivery returned error %v, want ErrSettled", err)
		}
		if err := d.Extend(e.ctx); err == nil {
			e.fail("Extend of a settled delivery returned no error, want one")
		}
		if nackFirst {
			e.ack(e.one())
		}
		e.wantNone(e.sources[0], e.caps.Lease+500*time.Millisecond, "the message is acknowledged, and the late Nack must have no effect")
	}
}

func settledConcurrently(e *env) {
	for round := range 20 {
		e.publish(&yekbar.Message{ID: fmt.Sprintf("r-%d", round)})
		d := e.one()
		const n = 16
		var (
			start = make(chan struct{})
			errs  [n]error // of Ack at even places, of Nack at odd ones
			group sync.WaitGroup
		)
		for i := range n {
			group.Go(func() {
				<-start
				if i%2 == 0 {
					errs[i] = d.Ack(e.ctx)
				} else {
					errs[i] = d.Nack(e.ctx, 0)
				}
			})
		}
		close(start)
		group.Wait()
		winner := -1
		for i, err := range errs {
			switch {
			case err == nil && winner >= 0:
				e.fail("two of %d simultaneous calls of Ack and Nack succeeded for one delivery, want one", n)
			case err == nil:
				winner = i
			case !errors.Is(err, broker.ErrSettled):
				e.fail("Ack or Nack of a delivery that another call has settled returned error %v, want ErrSettled", err)
			}
		}
		if winner < 0 {
			e.fail("none of %d simultaneous calls of Ack and Nack succeeded, want one", n)
		}
		if winner%2 == 1 {
			e.ack(e.one())
		}
	}
}

func settleCancelled(e *env) {
	ctx, cancel := context.WithCancel(e.ctx)
	cancel()
	e.publishNumbered(1)
	d := e.one()
	if err := d.Ack(ctx); err == nil {
		e.fail("Ack with a context that had ended returned no error, want one")
	}
	e.ack(d)
}

func manyRedeliveries(e *env) {
	n := 1000
	if e.caps.MaxAttempts > 0 {
		n = min(n, e.caps.MaxAttempts-1)
	}
	e.publishNumbered(1)
	before := runtime.NumGoroutine()
	for i := range n {
		d := e.one()
		if k, _ := d.Attempt(); e.caps.Counts && k < i+1 {
			e.fail("Attempt of delivery %d returned %d, want at least %d", i+1, k, i+1)
		}
		e.must(d.Nack(e.ctx, 0), "Nack")
	}
	// Other checks run at the same time, so only a leak of about one goroutine for
	// each delivery can be seen, and only among many deliveries. Those checks may start
	// hundreds of goroutines too, but theirs end.
	if allowed := before + n/2; n >= 100 {
		if after := settledGoroutines(allowed, e.patience()); after > allowed {
			e.fail("the process had %d goroutines before %d redeliveries and %d after, want about the same number", before, n, after)
		}
	}
	e.ack(e.one())
}
