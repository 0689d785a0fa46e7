package push_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAPauseNamesTheDeliveryLimit(t *testing.T) {
	for limit, wantWarning := range map[int]bool{5: true, 0: false} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			store := memstore.New()
			source := must.Get(push.New(push.Config{Subscription: "orders", MaxAttempts: limit, Lease: time.Minute}))
			consumer := must.Get(yekbar.NewConsumer("shop", store, yekbar.Ignore[*memstore.Tx], yekbar.Config{}))
			w := must.Get(worker.New(source, consumer, worker.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}))
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { must.Succeed(t, w.Run(t.Context())) })

			synctest.Wait()
			if strings.Contains(log.String(), "in a pause") != wantWarning {
				t.Errorf("limit %d: the start logs %s", limit, &log)
			}
			for _, paused := range []bool{true, false} {
				plan := must.Get(must.Get(operate.New(store)).PlanPause(t.Context(), "shop", paused))
				change := must.Get(plan.Apply(t.Context(), yekbar.Actor{Name: "ada", Reason: "test"}))
				<-time.After(time.Minute)
				for _, warnings := range []any{change.Warnings, w.Warnings()} {
					if strings.Contains(fmt.Sprint(warnings), "gives a message up") != (paused && wantWarning) {
						t.Errorf("limit %d, paused %v: got the warnings %q", limit, paused, warnings)
					}
				}
			}
		})
	}
}
