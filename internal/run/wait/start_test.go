package wait_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

func TestStopEndsAllTasksAndWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		endsSlowly := func(ctx context.Context) {
			<-ctx.Done()
			<-time.After(time.Second)
			ended.Add(1)
		}
		stop := wait.Start(t.Context(), endsSlowly, endsSlowly)

		<-time.After(time.Hour)
		if n := ended.Load(); n != 0 {
			t.Errorf("%d tasks have ended before stop", n)
		}

		stop()
		if n := ended.Load(); n != 2 {
			t.Errorf("stop has returned when %d of 2 tasks had ended", n)
		}
	})
}
