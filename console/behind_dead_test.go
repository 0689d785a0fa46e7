package console

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestThePagesCountTheMessagesBehindADeadLetter(t *testing.T) {
	l := newLab(t, Config{})
	hold := func(id, key, reason string) {
		m := yekbar.Message{OrderingKey: key}
		l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: id, Message: m, State: storage.StateOf(reason), Reason: reason, Ordered: true})
	}
	hold("dead", "tea", yekbar.ReasonPermanent)
	hold("second", "tea", yekbar.ReasonBehindKey)
	hold("third", "tea", yekbar.ReasonBehindKey)
	hold("of another key", "coffee", yekbar.ReasonDelayed)

	l.get("./").says("2 messages of inventory wait behind a dead letter")
	l.get("consumer?name=inventory").says("Waiting behind a dead letter2")
	l.get("outbox").lacks("Waiting behind a dead letter")
	l.get("./?lang=fa").says("۲ پیام از", "پشت یک پیام مرده در انتظار است")
}

func TestTheOutboxCountsTheMessagesBehindADeadLetter(t *testing.T) {
	l := newLab(t, Config{})
	box := must.Get(outbox.New(l.store, outbox.Config{}))
	for _, id := range []string{"placed", "changed", "cancelled"} {
		must.Succeed(t, l.store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
			return box.Add(ctx, tx, &yekbar.Message{ID: id, Topic: "orders", OrderingKey: "ada"})
		}))
	}

	q := l.store.OutboxQueue()
	first := l.outgoing(outboxtable.Waiting)[0]
	first.Lane = must.Get(q.Lease(t.Context(), "test", nil, time.Minute)).Lanes[outboxtable.LaneOf(&first.Message)]
	must.Get(q.Settle(t.Context(), []outboxtable.Settled{{Row: first, Dead: true, Hold: true, Err: "too large"}}, false))

	l.get("outbox").says("Waiting behind a dead letter2")
}
