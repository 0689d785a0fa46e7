package worker_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The stand-in of a late copy is younger than the claim, so the claim can be deleted before it.
func TestAStandInThatOutlivesItsClaimIsNotAppliedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		handler := func(context.Context, *memstore.Tx, *yekbar.Message) error {
			calls.Add(1)
			return nil
		}
		store := memtest.New()
		consumer := must.Get(yekbar.NewConsumer("billing", store, handler, yekbar.Config{Retention: time.Hour, Logger: slog.New(slog.DiscardHandler)}))

		c := quietWorker
		c.AllowShortRetention = "the test wants claims to be deleted"
		source := membroker.New(membroker.Config{Capabilities: membroker.Typical()}).Source(topic)
		w := must.Get(worker.New(source, consumer, c))
		runUntilTheEnd(t, w)

		m := &yekbar.Message{ID: "1", Topic: topic}
		must.Get(consumer.Process(t.Context(), m))

		<-time.After(25 * time.Minute)
		must.Get(store.Hold(t.Context(), &yekbar.HeldMessage{
			Consumer:  "billing",
			MessageID: messageids.Held([]byte("a stand-in")),
			Message:   *m,
			State:     yekbar.StateParked,
			Reason:    yekbar.ReasonMadeWay,
			Delay:     55 * time.Minute,
		}, storage.AnyVersion))
		<-time.After(time.Hour)

		if n, dead := calls.Load(), w.Stats().SetAside; n != 1 || dead != 1 {
			t.Errorf("the handler has run %d times, and %d messages are dead; want one run, and a dead stand-in", n, dead)
		}
	})
}
