package operate

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A longTable needs an hour for one pass.
type longTable struct {
	storage.Backend
	began time.Time
}

func (longTable) Watermark(_ context.Context, _ string, keep time.Duration) (storage.Window, error) {
	return storage.Window{Watermark: time.Now().Add(-keep)}, nil
}

func (s longTable) Prune(_ context.Context, _ string, limit int) (deleted int, more bool, err error) {
	return limit, time.Since(s.began) < time.Hour, nil
}

func TestPruningForATimeMovesTheWatermarkDuringAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r PruneRun
		p := PruneOptions{Retention: 24 * time.Hour, For: time.Hour, Batch: 1, Rest: time.Second}
		err := p.run(t.Context(), longTable{began: time.Now()}, "inventory", &r, func() error { return nil })
		if late := time.Since(r.Watermark.Time) - p.Retention; err != nil || late > watermarkInterval {
			t.Errorf("the watermark is %v late, and the error is %v; want at most %v, and none", late, err, watermarkInterval)
		}
	})
}

func TestPruneKeepsUpOrSaysThatItDoesNot(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		every, runs time.Duration
		behind      bool
	}{
		"an hour each night":  {day, time.Hour, true},
		"once each night":     {day, 0, true},
		"every hour":          {time.Hour, 0, true},
		"13 hours each night": {day, 13 * time.Hour, false},
		"every ten minutes":   {10 * time.Minute, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			warns := func(r Pruned, err error) bool {
				must.Succeed(s.t, err)
				return strings.Contains(strings.Join(r.Warnings, " "), "To catch up")
			}
			warned := false
			for range 4 * day / c.every {
				plan, err := s.PlanPrune(t.Context(), "c", PruneOptions{Retention: day, For: c.runs, Batch: 100})
				must.Succeed(s.t, err)
				warned = warns(plan.Apply(t.Context(), ada)) || warned
				time.Sleep(c.every - c.runs) //nolint:forbidigo // the clock is testing/synctest's
			}
			if warned != c.behind {
				t.Errorf("%s: warned = %v, want %v", name, warned, c.behind)
			}
		})
	}
}
