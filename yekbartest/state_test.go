package yekbartest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// sender returns a fixture whose handler plans an effect, or adds to the outbox.
func sender(plans, ownTransaction bool, value func(*yekbar.Message) string) fixture {
	return shop(func(s yekbar.Store[tx], pool *memtest.Store) (consumer, error) {
		box, boxErr := outbox.New(s, outbox.Config{})
		charges, effectErr := effect.New("charge", s, effect.HTTP{}.Do, nil, effect.Config{})
		c, err := yekbar.NewConsumer("inventory", s, func(ctx context.Context, given tx, m *yekbar.Message) error {
			send := func(ctx context.Context, tx tx) error {
				if plans {
					return charges.PlanJSON(ctx, tx, m.ID, value(m))
				}
				return box.AddJSON(ctx, tx, "sold", "tea", value(m))
			}
			if ownTransaction {
				return errors.Join(pool.InTx(ctx, send), count(ctx, given, m))
			}
			return errors.Join(send(ctx, given), count(ctx, given, m))
		}, yekbar.Config{})
		return c, errors.Join(boxErr, effectErr, err)
	})
}

func TestOutputsBelongToTheState(t *testing.T) {
	id := func(m *yekbar.Message) string { return m.ID }
	for line, plans := range map[string]bool{`effect charge: "o-%d"`: true, `outbox sold key=tea: "o-%d"`: false} {
		first, second := fmt.Sprintf(line, 1), fmt.Sprintf(line, 2)
		right := sender(plans, false, id)
		right.WantOutputs = []string{second, first}
		yekbartest.Run(t, right)
		for _, right.WantOutputs = range [][]string{{}, {second}, {first, first, second}} {
			wantFailure(t, right, yekbartest.WithoutFaults, first)
		}

		wrong := sender(plans, true, id)
		wantFailure(t, wrong, yekbartest.CommitFails, first)
		wrong.Describe = func(yekbartest.Output) string { return "" }
		wantFailure(t, wrong, yekbartest.CommitFails, "a transaction of its own")

		random := sender(plans, false, func(*yekbar.Message) string { return rand.Text() })
		wantFailure(t, random, yekbartest.CommitFails, "Fixture.Describe")
		random.Describe = func(o yekbartest.Output) string { return o.Effect + o.Topic }
		yekbartest.Run(t, random)
	}
}

func TestAnOutputIsOneLine(t *testing.T) {
	o := yekbartest.Output{Message: yekbar.Message{ID: "1", Topic: "stock", Type: "taken", Subject: "o-1", Payload: []byte("a\n\x1b\xff")}}
	if want := `outbox stock type=taken subject=o-1: "a\n\x1b\xff"`; o.String() != want {
		t.Errorf("got %s, want %s", o, want)
	}
}
