package brokertest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// closeChecks test Source.Close.
var closeChecks = []check{
	{name: "Close gives unsettled messages back to the broker", lease: true, run: closeGivesBack},
	{name: "Close gives back the messages that Receive is about to return", run: closeDuringReceive},
}

// goroutineCheck runs without other checks.
var goroutineCheck = check{name: "no goroutine runs after Close", run: noLeak}

func closeGivesBack(e *env) {
	s := e.source()
	e.publishNumbered(3)
	ds := e.take(s, 3, e.patience())
	e.must(s.Close(e.ctx), "Source.Close")
	for _, d := range ds {
		e.wantLost(d, "after Close")
		if err := d.Ack(e.ctx); !errors.Is(err, broker.ErrLost) {
			e.fail("Ack after Close returned error %v, want ErrLost", err)
		}
	}
	e.ack(e.take(e.sources[0], 3, e.afterLease())...)
}

// closeDuringReceive closes sources while Receive fetches many messages, each time at
// a later moment.
func closeDuringReceive(e *env) {
	const n, rounds = 60, 12
	payload := make([]byte, 64<<10) // makes Receive take a while
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Payload: payload}
	}
	e.publish(ms...)
	var whole time.Duration // how long Receive takes; measured in the first round
	for i := range rounds {
		s := e.source()
		start := time.Now()
		got := make(chan []broker.Delivery, 1)
		go func() {
			ds, _ := s.Receive(e.ctx, n) // may return ErrClosed
			got <- ds
		}()
		var moment <-chan time.Time
		if whole > 0 {
			moment = time.After(whole * time.Duration(rounds+i) / (2 * rounds))
		}
		var ds []broker.Delivery
		select {
		case ds = <-got:
			whole = time.Since(start)
			e.must(s.Close(e.ctx), "Source.Close")
		case <-moment:
			e.must(s.Close(e.ctx), "Source.Close")
			ds = <-got
		}
		for _, d := range ds {
			e.wantLost(d, "after a Close that ran while Receive returned it")
		}
	}
}

func noLeak(e *env) {
	e.publishNumbered(20)
	e.ack(e.one())
	if e.caps.KeyAffinity { // the first source would keep all partitions for itself
		e.must(e.sources[0].Close(e.ctx), "Source.Close")
	}
	use := func() {
		s := e.source()
		ctx, cancel := context.WithCancel(e.ctx)
		e.ack(e.take(s, 2, e.patience())...)
		e.take(s, 1, e.patience()) // stays unsettled
		cancel()
		if _, err := s.Receive(ctx, 1); err == nil {
			e.fail("Receive with a context that had ended returned no error, want context.Canceled")
		}
		e.must(s.Close(e.ctx), "Source.Close")
	}
	use()
	before := settledGoroutines(0, 5*time.Second)
	for range 5 {
		use()
	}
	if after := settledGoroutines(before, max(5*time.Second, e.patience()/2)); after > before { // some clients end theirs at the next tick
		stacks := make([]byte, 1<<20)
		e.fail("the process had %d goroutines before it used five sources, and %d after they were closed; want no more than before. All goroutines:\n%s",
			before, after, stacks[:runtime.Stack(stacks, true)])
	}
}

// settledGoroutines returns the number of goroutines. It waits up to limit until there are
// no more than want or, if want is 0, until their number stays the same.
func settledGoroutines(want int, limit time.Duration) int {
	const every = 20 * time.Millisecond
	tick := time.NewTicker(every)
	defer tick.Stop()
	n, same := runtime.NumGoroutine(), 0
	for range limit / every {
		if want > 0 && n <= want {
			return n
		}
		<-tick.C
		if m := runtime.NumGoroutine(); m == n {
			same++
		} else {
			n, same = m, 0
		}
		if want == 0 && same == 10 {
			break
		}
	}
	return n
}
