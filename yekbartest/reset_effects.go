package yekbartest

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// runningEffects returns the effects whose workers are not known to have stopped. A worker
// registers its effect only at its start, and commands and the console know effects by that.
// After an error it returns none, because Reset must also work on damaged tables.
func runningEffects(ctx context.Context, store any, can *abilities.Set) (effects []yekbar.Registration) {
	operator, err := operate.New(store)
	if err != nil {
		return nil
	}
	consumers, _ := survey.Consumers(ctx, can.Operator)
	for _, c := range consumers {
		if c.Subscription == recovery.Effects {
			effects = append(effects, yekbar.Registration{Consumer: c.Name, Subscription: c.Subscription})
		}
	}
	if len(effects) == 0 {
		return nil
	}

	activity, err := operator.Activity(ctx, time.Hour)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(effects, func(effect yekbar.Registration) bool {
		workers := activity.Consumers[effect.Consumer] // nil if they have not reported since the last reset
		return workers != nil && workers.Running == 0
	})
}
