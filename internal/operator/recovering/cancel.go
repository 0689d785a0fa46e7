package recovering

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// PlanCancel ends a recovery that was begun by mistake. It marks no call.
func PlanCancel(ctx context.Context, o *operate.Operator) (*operate.Plan[Result], error) {
	x, err := newRecoverer(ctx, o, Options{})
	if err != nil {
		return nil, err
	}
	if !x.state.Open() {
		return nil, operate.Refused("no recovery is under way in this database. To end a worker's false alarm of a restore, run: %s", settings.NothingRestored)
	}

	r := Result{Change: operate.Change{Action: audit.Recover}, Stage: recovery.Cancelled}
	plan := planWithDryRun(r, x.cancel)
	plan.Warnings = []string{"if the database was restored, workers now repeat the calls that were made since the backup"}
	plan.Question = "cancel the recovery, and resume the effects"
	return plan, nil
}

// cancel ends only the recovery's own pauses. A worker's alarm stays, and keeps the effects paused.
func (x *recoverer) cancel(ctx context.Context, r *Result, by yekbar.Actor) error {
	alarm, err := x.operator.Alarm(ctx)
	if err != nil {
		return err
	}
	for _, c := range x.consumers {
		if !r.DryRun && alarm.Holds(c) && recovery.PauseOf(c) == recovery.ByRecovery {
			if err := x.store.SetPaused(ctx, c.Name, true, settings.Alarm()); err != nil {
				return err
			}
		}
	}

	err = x.resume(ctx, r, by, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c) == recovery.ByRecovery && !alarm.Holds(c)
	})
	if err != nil {
		return err
	}

	pausedByAlarm := func(c yekbar.ConsumerStatus) bool { return recovery.PauseOf(c) == recovery.ByAlarm }
	if alarm != nil || slices.ContainsFunc(x.consumers, pausedByAlarm) {
		r.toDo("A worker's alarm of a restore is still on. If it is false, run: %s", settings.NothingRestored)
	}

	return x.saveState(ctx, recovery.State{Stage: recovery.Cancelled, Began: x.state.Began}, r, by)
}
