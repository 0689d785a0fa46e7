package yekbartest

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// runningEffects returns the effects and timers whose workers are not known to have stopped. A worker
// registers only at its start, and commands and the console know effects and timers by that.
// After an error it returns none, because Reset must also work on damaged tables.
func runningEffects(ctx context.Context, backend storage.Backend) (effects []storage.Registration) {
	operator, err := operate.New(backend)
	if err != nil {
		return nil
	}
	consumers, _ := backend.ListConsumers(ctx)
	for _, c := range consumers {
		if c.Subscription == recovery.Effects || c.Subscription == recovery.Timers {
			effects = append(effects, storage.Registration{Consumer: c.Name, Subscription: c.Subscription})
		}
	}
	if len(effects) == 0 {
		return nil
	}

	activity, err := operator.Activity(ctx, time.Hour)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(effects, func(effect storage.Registration) bool {
		workers := activity.Consumers[effect.Consumer] // nil if they have not reported since the last reset
		return workers != nil && workers.Running == 0
	})
}
