package worker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var ada = yekbar.Actor{Name: "ada", Reason: "asked for"}

func TestARepeatWhoseResultWasErased(t *testing.T) {
	for _, batch := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			l, ctx := newLab(t, nil), t.Context()
			box, boxErr := outbox.New(l.store, outbox.Config{})
			c, err := outbox.NewReplier("inventory", l.store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) ([]byte, error) {
				if m.ID == "nested" {
					return nil, yekbar.Permanent(&yekbar.ErasedError{Consumer: "another", MessageID: m.ID})
				}
				return []byte("secret"), apply(tx, m)
			}, yekbar.Config{}, box, func(_ *yekbar.Message, result []byte) *yekbar.Message {
				return &yekbar.Message{Topic: "replies", Payload: result}
			})
			if err = errors.Join(boxErr, err); err != nil {
				t.Fatal(err)
			}
			m := func(id string) *yekbar.Message { return &yekbar.Message{ID: id, Topic: topic, OrderingKey: "k"} }
			_, err = c.Process(ctx, m("erased"))
			_, eraseErr := l.store.Eraser().Erase(ctx, erasure.Trace{Place: erasure.InConsumer, Consumer: "inventory", MessageID: "erased"}, false, ada)
			if err = errors.Join(err, eraseErr); err != nil {
				t.Fatal(err)
			}

			rs := c.ProcessInOrder(ctx, []*yekbar.Message{m("erased"), m("erased"), m("next")})
			rs[2].Result, rs[2].Err = c.Process(ctx, m("erased"))
			for _, r := range rs {
				if !errors.As(r.Err, new(*yekbar.ErasedError)) || !yekbar.IsPermanent(r.Err) || r.Outcome != yekbar.Duplicate || r.Value != nil {
					t.Errorf("a repeat returned %+v, want a duplicate with an ErasedError", r)
				}
			}

			publish(t, l.broker, m("erased"), m("last"), m("nested"))
			w, stop := startWorker(t, l.broker.Source(topic), c, worker.Config{Batch: batch, Order: worker.ByKey, SingleProcess: true})
			runFor(time.Minute)
			replies, err := l.store.OutboxQueue().Stats(ctx)
			if s := w.Stats(); s.Duplicates != 1 || s.Acked != 3 || s.SetAside != 1 || replies.Waiting != 3 {
				t.Errorf("%+v, and %d replies; want one duplicate without a reply, and one dead message", s, replies.Waiting)
			}
			if err := errors.Join(err, stop(), l.appliedOnce("erased", "next", "last")); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAWorkerLetsOnlyExpireWhatItsConfigSays(t *testing.T) {
	for _, c := range []worker.Config{{}, {ExpireCopies: time.Hour / 2}, {ExpireDead: time.Hour / 2}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			publish(t, l.broker, messages(2)...)
			l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return yekbar.Permanent(errors.New("no")) }, yekbar.Config{}, c)
			runFor(time.Second)
			if err := l.store.Discard(t.Context(), "inventory", "m-1", storage.AnyVersion, ada); err != nil {
				t.Fatal(err)
			}
			runFor(62 * time.Minute)
			publish(t, l.broker, messages(2)...) // late copies are not stored again
			runFor(time.Second)
			for id, age := range map[string]time.Duration{"m-1": c.ExpireCopies, "m-2": c.ExpireDead} {
				if found, _ := erasure.Find(t.Context(), l.store.Eraser(), erasure.Query{ID: id}); (len(found) == 0) != (age > 0) {
					t.Errorf("with the age %v, %s has the traces %+v", age, id, found)
				}
			}
		})
	}
}
