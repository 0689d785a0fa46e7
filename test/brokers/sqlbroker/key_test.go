package sqlbroker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// checkKeyOrder has two messages of a key. The first one is held, given back with a
// delay, and lost. It returns an error if the second one is delivered before the
// first is acknowledged, or if messages of other keys are held back.
func checkKeyOrder(t testing.TB, d driver, byKey bool) error {
	b, _ := d.newQueues(t)
	c := sqlbroker.SourceConfig{Queue: "orders", ByKey: byKey, Lease: servers.Lease(t, lease), PollMax: 20 * time.Millisecond}
	one, two := newSource(t, b, c), newSource(t, b, c)
	keyed := func(id, key string) *yekbar.Message {
		m := message(id)
		m.OrderingKey = key
		return m
	}
	if err := newPublisher(t, b).Publish(t.Context(), []*yekbar.Message{keyed("a-1", "a"), keyed("a-2", "a"), keyed("b-1", "b"), keyed("free", "")}); err != nil {
		return err
	}
	var head broker.Delivery
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 3 {
		ds, err := one.Receive(ctx, 1)
		if err != nil {
			return err
		}
		switch id := brokersuite.ID(t, ds[0]); id {
		case "a-1":
			head = ds[0]
		case "a-2":
			return errors.New("the second came beside the first")
		default:
			if err := ds[0].Ack(ctx); err != nil {
				return err
			}
		}
	}
	quiet := func(why string) error {
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		if ds, err := two.Receive(ctx, 5); len(ds) > 0 || ctx.Err() == nil {
			return fmt.Errorf("%s: %d messages were delivered, %w", why, len(ds), err)
		}
		return nil
	}
	if err := quiet("the first is held"); err != nil {
		return err
	}
	if err := head.Nack(ctx, 3*time.Second); err != nil {
		return err
	}
	if err := quiet("the first waits for its delay"); err != nil {
		return err
	}
	for i, want := range []string{"a-1", "a-1", "a-2"} { // the first delivery of a-1 is lost
		ds, err := two.Receive(ctx, 5)
		if err != nil {
			return err
		}
		if id := brokersuite.ID(t, ds[0]); id != want || len(ds) != 1 {
			return fmt.Errorf("%d messages were delivered, the first one is %s, want %s", len(ds), id, want)
		}
		if i > 0 {
			if err := ds[0].Ack(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestUnacknowledgedMessageBlocksItsKey(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t)
	forEachDriver(t, func(t *testing.T, d driver) {
		if err := checkKeyOrder(t, d, true); err != nil {
			t.Error(err)
		}
		if err := checkKeyOrder(t, d, false); err == nil {
			t.Error("without ByKey, checkKeyOrder finds no error")
		}
	}, "MySQL")
}
