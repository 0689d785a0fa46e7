package worker_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// An unlimitedSource has no messages, and its broker would keep them for ever.
type unlimitedSource struct{ down, repaired atomic.Bool }

func (*unlimitedSource) Capabilities() broker.Capabilities { return broker.Capabilities{} }
func (*unlimitedSource) Close(context.Context) error       { return nil }

func (*unlimitedSource) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s *unlimitedSource) KeepsLonger(context.Context, time.Duration) (broker.Risk, error) {
	switch {
	case s.down.Load():
		return broker.Risk{}, broker.ErrOutage
	case s.repaired.Load():
		return broker.Risk{}, nil
	}
	return broker.Risk{Text: "it has no limit", Mend: "set one"}, nil
}

func TestEachRepairEndsTheWarningOfKeptMessages(t *testing.T) {
	for _, test := range []struct {
		retention time.Duration
		reason    string
		warnings  int
	}{{warnings: 1}, {retention: yekbar.KeepForever}, {reason: "nobody rewinds"}} {
		synctest.Test(t, func(t *testing.T) {
			handler := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
			consumer, err := yekbar.NewConsumer("inventory", memtest.New(), handler, yekbar.Config{Retention: test.retention})
			if err != nil {
				t.Fatal(err)
			}
			source := new(unlimitedSource)
			w, err := worker.New(source, consumer, worker.Config{AllowShortRetention: test.reason, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error)
			go func() { ended <- w.Run(t.Context()) }()
			t.Cleanup(func() {
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})

			expect := func(after time.Duration, want int) {
				t.Helper()
				<-time.After(after)
				if got := w.Warnings(); len(got) != want || w.Health() != nil {
					t.Errorf("%+v: the warnings are %q, want %d; Health is %v", test, got, want, w.Health())
				}
			}
			expect(time.Second, test.warnings)

			source.down.Store(true)
			expect(6*time.Minute, test.warnings)

			source.down.Store(false)
			source.repaired.Store(true)
			expect(6*time.Minute, 0)
		})
	}
}
