package recovering

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// PlanFinish plans the second part of a recovery: it waits for the backlog, marks the calls
// of all effects, and resumes the effects. By applying the plan, a person says that clients and
// producers have repeated the lost work.
func PlanFinish(ctx context.Context, o *operate.Operator, options Options) (*operate.Plan[Result], error) {
	x, err := newRecoverer(ctx, o, options)
	if err != nil {
		return nil, err
	}
	r := Result{Change: operate.Change{Action: audit.Recover}, Stage: recovery.Finished}
	if r.Missing, err = x.missingAtEnd(ctx); err != nil {
		return nil, err
	}

	// The state of a recovery came with the dump, and says nothing about this restore.
	if o.IsCopy(ctx) {
		return nil, operate.Refused("%s, and no recovery has begun since: stop all workers, and run this command without --finish", recovery.CopyCause)
	}

	if x.state.Stage == recovery.Finished {
		return x.planAlreadyFinished(r), nil
	}
	if err := x.prepareFinish(ctx); err != nil {
		return nil, err
	}

	// The recovery stays open until a later run has marked the effects that are kept paused.
	if len(x.options.KeepPaused) > 0 {
		r.Stage = recovery.Rewound
	}

	plan := planWithDryRun(r, x.finish)
	plan.Warnings = x.finishWarnings(r.Missing)
	plan.Question = "finish the recovery, because clients and producers have repeated all lost work"
	return plan, nil
}

// finishWarnings names the messages that the finish can't wait for.
func (x *recoverer) finishWarnings(missing []operate.Loss) (warnings []string) {
	if hidden := x.withHiddenBacklog(); len(hidden) > 0 {
		warnings = append(warnings, "this command can't see the backlog in the broker of "+words.Quoted(hidden)+": finish only when it is empty")
	}
	if !x.hasEffects() {
		return warnings
	}

	for _, c := range x.consumers {
		if c.Dead > 0 && !operate.IsEffect(c) {
			warnings = append(warnings, words.ShellQuote(c.Name)+" has dead messages. If one was replayed since the backup, replay it before you finish: afterwards it would repeat its calls")
		}
	}
	if len(missing) > 0 {
		warnings = append(warnings, "a broker could not deliver everything again; --dry-run names the offsets. Have those messages resent before you finish: afterwards they would repeat their calls")
	}
	return warnings
}

// planAlreadyFinished changes nothing. It repeats the advice, because the previous run may have
// been killed before it could print that.
func (x *recoverer) planAlreadyFinished(r Result) *operate.Plan[Result] {
	r.Warn("nothing was changed: the last recovery was finished at %s. If you have restored since, stop all workers, and run this command without --finish", words.Time(x.state.Entry.At))
	x.adviseEnd(&r)
	return planWithDryRun(r, func(context.Context, *Result, yekbar.Actor) error { return nil })
}

// prepareFinish checks that the first part is complete. It fills the options up with those of the
// first part, checks them, and finds the brokers.
func (x *recoverer) prepareFinish(ctx context.Context) error {
	if x.state.Stage == recovery.Begun {
		return operate.Refused("the first part of the recovery was interrupted: stop all workers, and run this command without --finish")
	}
	if x.state.Stage != recovery.Rewound {
		return operate.Refused("no recovery has begun in this database: stop all workers, and run this command without --finish")
	}

	if x.options.SameKeysSince.IsZero() {
		x.options.SameKeysSince = x.state.SameKeysSince
	}
	if err := x.checkBackupTime(x.state.Began); err != nil {
		return err
	}

	for _, name := range x.options.KeepPaused {
		if _, err := x.operator.KnownEffects(ctx, name); err != nil {
			return err
		}
		if !x.state.Holds(name) {
			return operate.Refused("--keep-paused comes too late for %q: its calls are marked already", name)
		}
	}

	return x.findReaders(ctx)
}

// finish runs the second part. With r.DryRun it writes nothing, and doesn't wait.
func (x *recoverer) finish(ctx context.Context, r *Result, by yekbar.Actor) error {
	// Only a call that is planned can be marked, and the backlog may still plan lost calls again.
	if err := x.awaitBacklog(ctx, r); err != nil {
		return err
	}

	// During the wait, somebody else may have run the command. Workers may have registered new
	// effects, or found more missing messages.
	state, err := recovery.Recover.Read(ctx, x.store)
	if err != nil {
		return err
	}
	if state.Entry.ID != x.state.Entry.ID {
		return operate.Refused("%s has run yekbar recover meanwhile. Nothing was changed; run this command again", words.Safe(state.Entry.By.Name))
	}
	consumers, err := x.store.Consumers(ctx)
	if err != nil {
		return err
	}
	if r.Missing, err = x.missingAtEnd(ctx); err != nil {
		return err
	}

	// All effects are marked before the first is resumed, because one effect can plan another.
	x.distrustKeysAfterRename(consumers, r)
	marked, err := x.markEffects(ctx, consumers, r, by)
	if err != nil {
		return err
	}
	state.Marked = append(state.Marked, marked...)
	state.SameKeysSince = x.options.SameKeysSince
	if err := x.saveState(ctx, state, r, by); err != nil {
		return err
	}

	if !r.DryRun {
		if err := x.liftAlarm(ctx, state.Marked, by); err != nil {
			return err
		}
	}
	err = x.resume(ctx, r, by, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c).ForRestore() && !slices.Contains(x.options.KeepPaused, c.Name)
	})
	if err != nil {
		return err
	}

	if len(x.options.KeepPaused) > 0 {
		r.toDo("Resolve the unknown calls: yekbar effects list. Search each destination by customer, not by idempotency key or order number.")
		r.toDo("Then run this command again without --keep-paused.")
		return nil
	}
	x.adviseEnd(r)

	// This comes last. Once the recovery is finished, a repeated command changes nothing.
	state.Stage = recovery.Finished
	return x.saveState(ctx, state, r, by)
}

// liftAlarm ends the alarm. While some effects are kept paused, it only lets the marked ones go on.
func (x *recoverer) liftAlarm(ctx context.Context, marked []string, by yekbar.Actor) error {
	if len(x.options.KeepPaused) > 0 {
		alarm, err := x.operator.Alarm(ctx)
		if err != nil || alarm == nil {
			return err
		}
		return alarm.Release(ctx, x.store, marked, by)
	}

	if err := settings.Recovered(ctx, x.store); err != nil {
		return err
	}
	return recovery.EndAlarm(ctx, x.store, by)
}

// awaitBacklog waits for the backlog. In a dry run, or if the person doesn't want to wait, it only
// describes the backlog in r.
func (x *recoverer) awaitBacklog(ctx context.Context, r *Result) (err error) {
	markedByEarlierRun := len(x.state.Marked) > 0 && !slices.ContainsFunc(x.consumers, x.needsMarking)
	if markedByEarlierRun {
		return nil
	}

	b := x.newBacklog()
	if r.DryRun || x.options.IgnoreBacklog {
		r.Backlog, err = b.newRound().remaining(ctx)
		return err
	}

	err = b.await(ctx)
	if b.gaveUpAfter > 0 {
		r.toDo("Messages kept coming, so the wait has followed them through %d steps. If a longer chain of your messages leads to a call, look for doubles at its destination.", b.gaveUpAfter)
	}
	return err
}

func (x *recoverer) adviseEnd(r *Result) {
	if x.hasEffects() {
		r.toDo("Resolve the unknown calls as they appear: yekbar effects list. Search each destination by customer, not by idempotency key or order number: both may have changed. Orders taken during the recovery are among them.")
	}
	r.toDo("Compare with the other systems: a lost transaction that nobody has repeated may have left messages and charges there.")
	r.toDo("Erase personal data again, then run yekbar doctor and yekbar dead causes.")
}
