package rabbit_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestSingleActiveFailover passes a queue from one source to the next, in order.
// The first source gets back what it gives back, whatever the order of the Nacks.
// When it is closed or its connection breaks, the other one gets the rest.
func TestSingleActiveFailover(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		for _, end := range []string{"closed", "cut"} {
			t.Run(end, func(t *testing.T) { failover(t, queueType, end == "closed") })
		}
	})
}

func failover(t *testing.T, queueType rabbitbroker.QueueType, inOrder bool) {
	t.Helper()
	const n = 100
	server := servers.RabbitMQ(t)
	s := subscribe(t, server, rabbitbroker.SourceConfig{Type: queueType, SingleActive: true})
	s.publish(t, 1, n)
	viaProxy, p := s.through(t)
	a, b := viaProxy.source(t), s.source(t)
	if c := a.Capabilities(); !c.KeyAffinity || c.Order != broker.Total {
		t.Errorf("the capabilities are %+v", c)
	}
	ds := receive(t, a, 20)
	wantNoDelivery(t, b, "another source is active")
	brokersuite.Ack(t, ds[:2]...)
	for _, i := range []int{9, 5, 7, 3} {
		if err := ds[i].Nack(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []int{4, 6, 8, 10} {
		d := receive(t, a, 1)[0]
		if got := brokersuite.ID(t, d); got != fmt.Sprintf("m-%d", want) {
			t.Errorf("%s was delivered again, want m-%d", got, want)
		}
		if _, redelivered := d.Attempt(); !redelivered {
			t.Error("a delivery after Nack is not marked as redelivered")
		}
		// Give it back again, receive it, and at last give it back for good, like a
		// worker that stops.
		if err := d.Nack(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		if want != 10 {
			if again := receive(t, a, 1)[0]; brokersuite.ID(t, again) != brokersuite.ID(t, d) {
				t.Errorf("%s was delivered again, want %s", brokersuite.ID(t, again), brokersuite.ID(t, d))
			}
		}
	}
	if inOrder {
		closeInTime(t, a)
	} else {
		if err := p.Refuse(); err != nil {
			t.Fatal(err)
		}
		p.CutAll()
	}
	first := 3
	if !inOrder {
		// The cut may have stopped the two acknowledgements as well.
		if _, err := fmt.Sscanf(brokersuite.ID(t, peek(t, b)), "m-%d", &first); err != nil || first > 3 {
			t.Fatalf("after the failover m-%d was delivered first, want m-3 or before (%v)", first, err)
		}
	}
	for i := first; i <= n; i++ {
		d := receive(t, b, 1)[0]
		if got := brokersuite.ID(t, d); got != fmt.Sprintf("m-%d", i) {
			t.Fatalf("after the failover %s was delivered, want m-%d", got, i)
		}
		brokersuite.Ack(t, d)
	}
}

// peek receives a message and gives it back. A single active source receives it
// again.
func peek(t *testing.T, s broker.Source) broker.Delivery {
	t.Helper()
	d := receive(t, s, 1)[0]
	if err := d.Nack(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	return d
}

// TestGiveBacksBreakTheOrder shows why Nack with SingleActive keeps the message in
// the source. The wrong twin sends it back to a quorum queue, which then delivers
// in the order of the Nacks.
func TestGiveBacksBreakTheOrder(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{SingleActive: true})
	s.publish(t, 1, 3)
	s.onServer(t, func(ch *amqp.Channel) error {
		if err := ch.Qos(3, 0, false); err != nil {
			return err
		}
		arrivals, err := ch.Consume(s.topic, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		var ds []amqp.Delivery
		for len(ds) < 3 {
			ds = append(ds, <-arrivals)
		}
		for _, i := range []int{2, 1, 0} {
			if err := ds[i].Nack(false, true); err != nil {
				return err
			}
		}
		select {
		case first := <-arrivals:
			if first.MessageId != "m-3" {
				return fmt.Errorf("%s was delivered first, so the server keeps the order by itself", first.MessageId)
			}
			return nil
		case <-time.After(waitLimit):
			return errors.New("no message was delivered again")
		}
	})
}
