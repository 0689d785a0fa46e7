package operate

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A longTable needs an hour for one pass.
type longTable struct {
	yekbar.RetentionStore
	began time.Time
}

func (longTable) Watermark(_ context.Context, _ string, keep time.Duration) (yekbar.Window, error) {
	return yekbar.Window{Watermark: time.Now().Add(-keep)}, nil
}

func (s longTable) Prune(_ context.Context, _ string, limit int) (deleted int, more bool, err error) {
	return limit, time.Since(s.began) < time.Hour, nil
}

func TestPruningForATimeMovesTheWatermarkDuringAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r PruneRun
		p := PruneOptions{Retention: 24 * time.Hour, For: time.Hour, Batch: 1, Rest: time.Second}
		err := p.run(t.Context(), longTable{began: time.Now()}, "inventory", &r)
		if late := time.Since(r.Watermark.Time) - p.Retention; err != nil || late > watermarkInterval {
			t.Errorf("the watermark is %v late, and the error is %v; want at most %v, and none", late, err, watermarkInterval)
		}
	})
}
