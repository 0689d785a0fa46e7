package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

func TestInsist(t *testing.T) {
	for name, c := range map[string]struct{ first, later, want time.Duration }{
		"a quick server":      {time.Second, time.Second, time.Second},
		"a silent connection": {time.Hour, time.Second, (25 + 1) * time.Second},
		"a slow server":       {time.Minute, time.Minute, (25 + 50 + 60) * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, takes := time.Now(), c.first
			err := wait.Insist(t.Context(), func(ctx context.Context) error {
				wait.For(ctx, takes)
				takes = c.later
				return ctx.Err()
			})
			if took := time.Since(began); err != nil || took != c.want {
				t.Errorf("%s: error %v after %v, want success after %v", name, err, took, c.want)
			}
		})
	}
}
