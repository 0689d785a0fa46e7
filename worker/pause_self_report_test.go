package worker_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestASelfPauseIsReportedWhileItLasts(t *testing.T) {
	for reason, failure := range map[string]error{
		"the database doesn't fit the handler": missingTable("stock"),
		"the handler fails for every message":  errors.New("a broken release"),
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			publish(t, l.broker, messages(50)...)
			var repaired atomic.Bool
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if repaired.Load() {
					return apply(tx, m)
				}
				return failure
			}, yekbar.Config{}, worker.Config{})
			for _, want := range []string{reason, ""} {
				runFor(10 * time.Minute)
				all, err := l.store.Consumers(t.Context())
				if err != nil || all[0].SelfPauseReason != want || all[0].SelfPausedAt.IsZero() != (want == "") {
					t.Errorf("the status is %+v, %v; want the reason %q", all, err, want)
				}
				repaired.Store(true)
			}
			if err := p.stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

// No message comes that could end the pause, and yekbar recover waits for the position.
func TestAnIdleWorkerStoresPositionsAfterASelfPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(50)...)
		p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return errors.New("a broken release") }, yekbar.Config{}, worker.Config{})
		runFor(time.Hour)
		err := errors.Join(p.stop(), l.store.SetPaused(t.Context(), "inventory", true, operator),
			l.store.SavePositions(t.Context(), "inventory", map[string]string{topic: "0"}))
		p = l.start(applyAll, yekbar.Config{}, worker.Config{})
		runFor(time.Minute)
		saved, unread := l.store.Positions(t.Context(), "inventory")
		if err := errors.Join(err, unread, p.stop()); err != nil || saved[topic] != "50" {
			t.Errorf("the stored positions are %v, %v; want 50", saved, err)
		}
	})
}

func TestARollbackEndsTheReportOfASelfPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		wantReport := func(want bool, when string) {
			t.Helper()
			if got := must.Get(l.store.Consumers(t.Context()))[0].SelfPauseReason != ""; got != want {
				t.Errorf("%s, a self-pause is reported: %v", when, got)
			}
		}

		publish(t, l.broker, messages(50)...)
		broken := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return missingTable("stock") }, yekbar.Config{}, worker.Config{})
		runFor(time.Minute)
		wantReport(true, "while the broken release runs")
		must.Succeed(t, broken.stop())
		wantReport(false, "after it has stopped")

		must.Get(l.store.AddFailure(t.Context(), "inventory", storage.SelfPauseID, "the report of a killed worker"))
		repaired := l.start(applyAll, yekbar.Config{}, worker.Config{})
		runFor(3 * time.Second)
		wantReport(false, "after a kill and a rollback")
		must.Succeed(t, repaired.stop())
	})
}
