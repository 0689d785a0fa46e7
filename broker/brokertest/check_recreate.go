package brokertest

import (
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// recreateChecks delete a topic (a stream or a queue) and create another one with its name.
var recreateChecks = []check{
	{name: "a new topic is not mistaken for a deleted one with its name", needs: needRecreate, run: recreated},
}

// recreated finds adapters that identify a message or a position by its number only. In the
// new topic, another message has that number.
func recreated(e *env) {
	s := e.sources[0]
	e.publishNumbered(4)
	old := e.take(s, 4, e.patience())
	e.ack(old[:3]...)
	positioner, _ := s.(broker.Positioner)
	var before map[string]string
	if positioner != nil {
		var err error
		before, err = positioner.Positions(e.ctx)
		e.must(err, "Positions")
	}
	e.must(e.f.Recreate(e.ctx), "Fixture.Recreate")

	want := make([]string, 4)
	for i := range want {
		want[i] = fmt.Sprintf("new-%d", i+1)
		e.publish(&yekbar.Message{ID: want[i]})
	}
	e.wantMessages(e.take(s, len(want), e.patience()), want)
	// This may succeed or fail, but it must not acknowledge a message of the new topic.
	_ = old[3].Ack(e.ctx)
	e.must(s.Close(e.ctx), "Source.Close")
	s = e.source()
	ds := e.take(s, len(want), e.afterLease())
	e.wantMessages(ds, want)
	e.ack(ds...)

	positioner, _ = s.(broker.Positioner)
	if positioner == nil {
		return
	}
	var since []string
	for m, err := range positioner.Acknowledged(e.ctx, before, 100) {
		e.must(err, "Acknowledged")
		since = append(since, m.ID)
	}
	slices.Sort(since)
	if !slices.Equal(since, want) {
		e.fail("Acknowledged, from a position in the deleted topic, returned the messages %q; want all of the new topic, %q", since, want)
	}
}

// wantMessages checks that the deliveries are those of exactly these messages.
func (e *env) wantMessages(ds []broker.Delivery, want []string) {
	var came []string
	for _, d := range ds {
		came = append(came, e.decode(d).ID)
	}
	slices.Sort(came)
	if !slices.Equal(came, want) {
		e.fail("the messages %q were delivered, want %q", came, want)
	}
}
