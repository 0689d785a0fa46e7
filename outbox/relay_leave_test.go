package outbox_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// failingLeave is a queue whose first calls of Leave fail.
type failingLeave struct {
	outboxtable.Queue
	err      error
	failures int
}

func (q *failingLeave) Leave(ctx context.Context, relay string) error {
	if q.failures--; q.failures >= 0 {
		return q.err
	}
	return q.Queue.Leave(ctx, relay)
}

func TestGivingBackTheLanesFails(t *testing.T) {
	for _, c := range []struct {
		name     string
		err      error
		failures int
		want     error
		free     int
	}{
		{"deadlocks are tried again", yekbar.ErrTransient, 5, nil, outboxtable.Lanes},
		{"but not for ever", yekbar.ErrTransient, math.MaxInt, yekbar.ErrTransient, 0},
		{"an outage doesn't delay the shutdown", yekbar.ErrUnavailable, 1, yekbar.ErrUnavailable, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				q := &failingLeave{l.store.OutboxQueue(), c.err, c.failures}
				r, err := outbox.NewRelay(l.storeWith(q), &recorder{}, outbox.RelayConfig{Lease: time.Minute, Logger: slog.New(slog.DiscardHandler)})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := r.Run(ctx); !errors.Is(err, c.want) {
					t.Errorf("Run returned %v, want %v", err, c.want)
				}
				if got, err := q.Lease(t.Context(), "next", nil, time.Minute); err != nil || len(got.Lanes) != c.free {
					t.Errorf("the next relay got %d lanes and error %v, want %d lanes", len(got.Lanes), err, c.free)
				}
			})
		})
	}
}

func TestAStoppingRelayDoesNotWaitForASilentDatabase(t *testing.T) {
	for _, silentFor := range []time.Duration{time.Second, 35 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			p := &pod{Queue: l.store.OutboxQueue(), Publisher: &recorder{}}
			relay := must.Get(outbox.NewRelay(podStore{l.store, p}, p, outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)}))

			// A result can't be recorded in the longer silence, in which the lanes are lost.
			if silentFor > time.Second {
				p.let("settle", "hang")
			}
			l.add("a")
			time.AfterFunc(time.Second, func() { p.let(databaseCalls, "hang") })

			stopAt := time.Now().Add(time.Second + silentFor)
			ctx, cancel := context.WithDeadline(t.Context(), stopAt)
			defer cancel()
			err := relay.Run(ctx)
			if took := time.Since(stopAt); took > 5*time.Second || (err != nil) != (silentFor > time.Second) {
				t.Errorf("in a silence of %v, Run has returned %v after %v", silentFor, err, took)
			}
		})
	}
}
