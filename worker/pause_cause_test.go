package worker_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestStatsTellTheCauseOfAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return missingTable("stock") }, yekbar.Config{}, worker.Config{})
		want := func(cause worker.PauseCause, err error) {
			t.Helper()
			runFor(20 * time.Second)
			if s := p.w.Stats(); s.Paused != cause || !s.Running || err != nil {
				t.Errorf("the cause is %q, want %q; running: %v; error: %v", s.Paused, cause, s.Running, err)
			}
		}

		want("", nil)
		want(worker.PausedByPerson, l.store.SetPaused(t.Context(), "inventory", true, operator))
		want(worker.PausedByRestore, l.store.SetPaused(t.Context(), "inventory", true, settings.Alarm()))
		want(worker.PausedByRecovery, recovery.Recover.Pause(t.Context(), l.store, "inventory", operator))
		want(worker.PausedByRename, l.store.SetPaused(t.Context(), "inventory", true, settings.Renamed()))
		want("", l.store.SetPaused(t.Context(), "inventory", false, operator))
		publish(t, l.broker, messages(50)...)
		want(worker.PausedByFailures, nil)
		want(worker.PausedByPerson, recovery.PauseAll.Pause(t.Context(), l.store, "inventory", operator))

		if err := p.stop(); err != nil || p.w.Stats().Running {
			t.Errorf("the worker has not stopped: %v", err)
		}
	})
}
