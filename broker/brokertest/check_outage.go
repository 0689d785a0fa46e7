package brokertest

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// outageChecks stop the broker and start it again.
var outageChecks = []check{
	{name: "after an outage the open source and publisher work again", needs: needOutage, lease: true, run: outage, outage: true},
	{name: "an outage and its end are noticed without any message", needs: needNotice, lease: true, run: quietOutage, outage: true},
}

func outage(e *env) {
	e.publishNumbered(2)
	ds := e.take(e.sources[0], 2, e.patience())
	e.ack(ds[0])
	acked, unsettled := e.decode(ds[0]).ID, e.decode(ds[1]).ID
	e.must(e.f.Stop(), "Fixture.Stop")
	e.eventually("during an outage Receive returns ErrOutage", func() (bool, error) {
		ctx, cancel := context.WithTimeout(e.ctx, e.patience())
		defer cancel()
		got, err := e.sources[0].Receive(ctx, 1)
		return len(got) == 0 && errors.Is(err, broker.ErrOutage), err
	})
	ctx, cancel := context.WithTimeout(e.ctx, e.patience())
	defer cancel()
	if err := e.openPublisher().Publish(ctx, []*yekbar.Message{{ID: "lost", Topic: e.f.Topic}}); !errors.Is(err, broker.ErrOutage) {
		e.fail("Publish during an outage returned error %v, want ErrOutage", err)
	}
	if err := ds[1].Ack(ctx); e.caps.ConfirmsAck && err == nil {
		e.fail("Ack during an outage returned no error, but the source declares ConfirmsAck; want an error")
	}
	e.must(e.f.Start(), "Fixture.Start")
	e.eventually("after the outage Publish works again", func() (bool, error) {
		err := e.openPublisher().Publish(e.ctx, []*yekbar.Message{{ID: "m-3", Topic: e.f.Topic}})
		return err == nil, err
	})
	seen := map[string]bool{}
	e.eventually("after the outage Receive returns the new message and the unacknowledged one", func() (bool, error) {
		ctx, cancel := context.WithTimeout(e.ctx, e.afterLease())
		defer cancel()
		got, err := e.sources[0].Receive(ctx, 10)
		for _, d := range got {
			seen[e.decode(d).ID] = true
			e.ack(d)
		}
		return seen["m-3"] && (seen[unsettled] || !e.caps.ConfirmsAck), err
	})
	if seen[acked] && e.f.AcksSurvive {
		e.fail("message %q came again after the outage although it was acknowledged before", acked)
	}
}

// outageNotice is how soon each call of Receive must return ErrOutage during an outage. A
// worker takes a longer silence for the end of the outage.
const outageNotice = 15 * time.Second

// quietOutage finds sources that need a message to notice an outage or its end.
func quietOutage(e *env) {
	s := e.sources[0]
	receive := func(d time.Duration) error {
		ctx, cancel := context.WithTimeout(e.ctx, d)
		defer cancel()
		ds, err := s.Receive(ctx, 1)
		if len(ds) > 0 {
			e.fail("Receive returned %s, but nothing was published", nameOf(ds[0]))
		}
		return err
	}
	e.wantNone(s, 500*time.Millisecond, "nothing was published")
	e.must(e.f.Stop(), "Fixture.Stop")
	e.eventually("during an outage Receive returns ErrOutage", func() (bool, error) {
		err := receive(e.patience())
		return errors.Is(err, broker.ErrOutage), err
	})
	for range 3 {
		if err := receive(outageNotice); !errors.Is(err, broker.ErrOutage) {
			e.fail("a later Receive during the same outage returned error %v, want ErrOutage within %v", err, outageNotice)
		}
	}
	e.must(e.f.Start(), "Fixture.Start")
	e.eventually("after the outage Receive waits for messages instead of returning ErrOutage", func() (bool, error) {
		err := receive(2 * time.Second)
		return errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, broker.ErrOutage), err
	})
	e.eventually("after the outage Publish works again", func() (bool, error) {
		err := e.openPublisher().Publish(e.ctx, []*yekbar.Message{{ID: "m-1", Topic: e.f.Topic}})
		return err == nil, err
	})
	e.ack(e.one())
}
