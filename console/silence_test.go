package console

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A silentStore gives no answer to the first read of each page, nor to a pause.
type silentStore struct {
	*memtest.Store
	silent atomic.Bool
}

func (s *silentStore) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	if s.silent.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Store.ListConsumers(ctx)
}

func (s *silentStore) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	if s.silent.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.SetPaused(ctx, consumer, paused, by)
}

func TestPagesAndActionsNameASilentDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const silence = "The database did not answer in time"
		l := newLab(t, Config{})
		l.dead("m-1", yekbar.ReasonAttempts, "no stock")
		store := &silentStore{Store: l.store}
		l.serve(store, Config{})
		pause := l.get("consumer?name=inventory").form("pause")

		store.silent.Store(true)
		l.send(pause).want(http.StatusServiceUnavailable, "may not be complete", silence)
		l.send(pause).want(http.StatusServiceUnavailable, "Nothing was changed", silence)
		for name, route := range routes() {
			if route.method == http.MethodGet && name != "checks" {
				l.get(name).want(http.StatusServiceUnavailable, silence)
			}
		}
		l.get("checks?wait=yes").says(silence)

		store.silent.Store(false)
		wait.For(t.Context(), usual.shared)
		l.send(pause).says("Paused by admin")
		wait.For(t.Context(), checking.shared)
		l.get("checks?wait=yes").says().lacks(silence)
	})
}
