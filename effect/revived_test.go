package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

type flakyReads struct {
	*memtest.Store
	failures atomic.Int32 // so many reads of a claim fail
}

func (r *flakyReads) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	if r.failures.Add(-1) >= 0 {
		return yekbar.Claimed{}, yekbar.ErrUnavailable
	}
	return r.Store.Claim(ctx, consumer, id)
}

// In the backup the calls wait, so they have claims. The restore comes at each moment between
// two regular looks for lost claims.
func TestAWorkerThatSurvivesARestoreRepeatsNoCall(t *testing.T) {
	for after := 50 * time.Millisecond; after < 4*time.Second; after += 300 * time.Millisecond {
		for _, failures := range []int32{0, 2} {
			t.Run(fmt.Sprint(after, " ", failures), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { surviveRestore(newLab(t), after, failures) })
			})
		}
	}
}

func surviveRestore(l lab, after time.Duration, failures int32) {
	b, store := &bank{}, &flakyReads{Store: l.store}
	e, err := effect.New(name, store, b.charge, put, effect.Config{})
	must.Succeed(l, err)
	must.Succeed(l, store.Register(l.Context(), storage.Registration{Consumer: name, Subscription: effect.Subscription}))
	l.plan(e, order("o1"), order("o2"), order("o3"))
	backup := store.Backup()
	w, err := e.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)})
	must.Succeed(l, err)
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()

	wait.For(ctx, after)
	synctest.Wait()
	store.GoBackTo(backup)
	store.failures.Store(failures)
	if err := <-ended; !errors.Is(err, yekbar.ErrBehindBroker) {
		l.Errorf("the worker ended with error %v, want ErrBehindBroker", err)
	}
	b.wantCalls(l.T, 3, 3)
	if by, _, err := store.Paused(l.Context(), name); by != settings.Alarm() {
		l.Errorf("the effect is paused by %v, with error %v; want the alarm", by, err)
	}
}
