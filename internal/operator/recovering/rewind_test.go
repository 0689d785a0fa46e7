package recovering_test

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestRewindPassesOverAFormerTopic(t *testing.T) {
	withTill(t, "after a restore", func(s *till) {
		s.lose()
		former := map[string]string{"refunds": "7"}
		must.Succeed(s, s.store.SavePositions(s.Context(), "orders", former))

		options := recovering.RewindOptions{Broker: s.broker.Source("orders").(broker.Positioner)}
		s.says(s.ok(apply(recovering.PlanRewind(s.Context(), s.operator(), "orders", options))), "orders")

		options.To = former
		if _, err := recovering.PlanRewind(s.Context(), s.operator(), "orders", options); err == nil {
			s.Error("--to with an unknown partition is accepted")
		}
	})
}

// Between a plan and its Apply, somebody else rewinds further. Going forward would skip
// messages for good.
func TestRewindLooksAgain(t *testing.T) {
	ctx := t.Context()
	store := memtest.New()
	must.Succeed(t, store.Register(ctx, storage.Registration{Consumer: "c", Subscription: "s"}))
	o := must.Get(operate.New(store))

	mem := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	source := mem.Source("t")
	for _, id := range []string{"1", "2", "3"} {
		must.Succeed(t, mem.Publisher().Publish(ctx, []*yekbar.Message{{ID: id, Topic: "t"}}))
		ds, err := source.Receive(ctx, 1)
		must.Succeed(t, err)
		must.Succeed(t, ds[0].Ack(ctx))
	}
	b := source.(broker.Positioner)
	p, err := recovering.PlanRewind(ctx, o, "c", recovering.RewindOptions{Broker: b, To: map[string]string{"t": "2"}, WorkersStopped: true, ApplyAgain: true})
	must.Succeed(t, err)
	must.Succeed(t, b.Rewind(ctx, map[string]string{"t": "1"}))
	if _, err := p.Apply(ctx, onCall); !errors.Is(err, operate.ErrRefused) {
		t.Errorf("Apply returned %v, want ErrRefused", err)
	}
}
