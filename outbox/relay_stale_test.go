package outbox_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/outbox"
)

// A returning publisher is unavailable at first.
type returning struct {
	recorder
	back atomic.Bool
}

func (p *returning) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if !p.back.Load() {
		return broker.ErrOutage
	}
	return p.recorder.Publish(ctx, ms)
}

func TestMessagesErasedOrDiscardedDuringAnOutageAreNotSent(t *testing.T) {
	testrun.Large(t)
	for _, keeps := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l, by := newLab(t), yekbar.Actor{Name: "ada", Reason: "asked for"}
			p := &returning{recorder: recorder{keeps: keeps}}
			l.add("k", "k", "k", "k", "", "")
			defer l.relay(p, outbox.RelayConfig{ExpireCopies: time.Hour / 2})()
			pass(time.Minute)
			for _, position := range []int64{1, 5} {
				if _, err := l.store.Eraser().Erase(t.Context(), erasure.Trace{Place: erasure.InOutbox, Position: position}, true, by); err != nil {
					t.Fatal(err)
				}
			}
			if err := l.store.OutboxQueue().Discard(t.Context(), 3, storage.AnyVersion, by); err != nil {
				t.Fatal(err)
			}
			pass(3 * time.Second)
			p.back.Store(true)
			l.drain(5 * time.Minute)
			l.want(slices.DeleteFunc(p.payloads(), func(s string) bool { return s == "6" }), "2", "4")

			for _, want := range []int{1, 0} {
				if found, _ := erasure.Find(t.Context(), l.store.Eraser(), erasure.Query{Key: "k"}); len(found) != want {
					t.Errorf("with ExpireCopies the audit log has %d copies, want %d", len(found), want)
				}
				pass(time.Hour)
			}
		})
	}
}
