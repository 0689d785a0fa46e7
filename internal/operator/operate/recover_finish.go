package operate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// PlanFinishRecovery plans the second part of a recovery: it waits for the backlog, marks the calls
// of all effects, and resumes the effects. By applying the plan, a person says that clients and
// producers have repeated the lost work.
func (o *Operator) PlanFinishRecovery(ctx context.Context, options RecoverOptions) (*Plan[Recovery], error) {
	x, err := o.newRecoverer(ctx, options)
	if err != nil {
		return nil, err
	}
	r := Recovery{Change: Change{Action: audit.Recover}, Stage: recovery.Finished}
	if r.Missing, err = x.missingAtEnd(ctx); err != nil {
		return nil, err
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
func (x *recoverer) finishWarnings(missing []Loss) (warnings []string) {
	if hidden := x.withHiddenBacklog(); len(hidden) > 0 {
		warnings = append(warnings, "this command can't see the backlog in the broker of "+words.Quoted(hidden)+": finish only when it is empty")
	}
	if !x.hasEffects() {
		return warnings
	}

	for _, c := range x.consumers {
		if c.Dead > 0 && !IsEffect(c) {
			warnings = append(warnings, words.ShellQuote(c.Name)+" has dead messages. If one was replayed since the backup, replay it before you finish: afterwards it would repeat its calls")
		}
	}
	if len(missing) > 0 {
		warnings = append(warnings, "a broker could not deliver everything again; --dry-run names the offsets. Have those messages resent before you finish: afterwards they would repeat their calls")
	}
	return warnings
}

// planWithDryRun returns a plan whose preview also calls do, but with DryRun set in the result.
func planWithDryRun(r Recovery, do func(context.Context, *Recovery, yekbar.Actor) error) *Plan[Recovery] {
	preview := func(ctx context.Context, r *Recovery) error {
		r.DryRun = true
		return do(ctx, r, yekbar.Actor{})
	}
	return NewPlan(r, preview, do)
}

// planAlreadyFinished changes nothing. It repeats the advice, because the previous run may have
// been killed before it could print that.
func (x *recoverer) planAlreadyFinished(r Recovery) *Plan[Recovery] {
	r.warn("nothing was changed: the last recovery was finished at %s. If you have restored since, stop all workers, and run this command without --finish", words.Time(x.state.Entry.At))
	x.adviseEnd(&r)
	return planWithDryRun(r, func(context.Context, *Recovery, yekbar.Actor) error { return nil })
}

// prepareFinish checks that the first part is complete. It fills the options up with those of the
// first part, checks them, and finds the brokers.
func (x *recoverer) prepareFinish(ctx context.Context) error {
	if x.state.Stage == recovery.Begun {
		return Refused("the first part of the recovery was interrupted: stop all workers, and run this command without --finish")
	}
	if x.state.Stage != recovery.Rewound {
		return Refused("no recovery has begun in this database: stop all workers, and run this command without --finish")
	}

	if x.options.SameKeysSince.IsZero() {
		x.options.SameKeysSince = x.state.SameKeysSince
	}
	if err := x.checkBackupTime(x.state.Began); err != nil {
		return err
	}

	for _, name := range x.options.KeepPaused {
		if _, err := x.effects(ctx, name); err != nil {
			return err
		}
		if !x.state.Holds(name) {
			return Refused("--keep-paused comes too late for %q: its calls are marked already", name)
		}
	}

	return x.findReaders(ctx)
}

// finish runs the second part. With r.DryRun it writes nothing, and doesn't wait.
func (x *recoverer) finish(ctx context.Context, r *Recovery, by yekbar.Actor) error {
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
		return Refused("%s has run yekbar recover meanwhile. Nothing was changed; run this command again", words.Safe(state.Entry.By.Name))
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

	err = x.resume(ctx, r, by, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c).ForRestore() && !slices.Contains(x.options.KeepPaused, c.Name)
	})
	if err != nil {
		return err
	}

	if len(x.options.KeepPaused) > 0 {
		r.toDo("Settle the unknown calls: yekbar effects list. Search each destination by customer, not by key or order number.")
		r.toDo("Then run this command again without --keep-paused.")
		return nil
	}
	x.adviseEnd(r)
	if r.DryRun {
		return nil
	}

	// The workers' alarms end before the recovery does. Once it is finished, a repeated command
	// changes nothing.
	if err := settings.Recovered(ctx, x.can.Settings); err != nil {
		return err
	}
	state.Stage = recovery.Finished
	return x.saveState(ctx, state, r, by)
}

// awaitBacklog waits for the backlog. In a dry run, or if the person doesn't want to wait, it only
// describes the backlog in r.
func (x *recoverer) awaitBacklog(ctx context.Context, r *Recovery) (err error) {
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

// resume resumes the paused consumers that are chosen, and warns of the others. In a dry run it
// only names them.
func (x *recoverer) resume(ctx context.Context, r *Recovery, by yekbar.Actor, chosen func(yekbar.ConsumerStatus) bool) error {
	names, err := x.ChooseToResume(ctx, &r.Change, chosen)
	if err != nil {
		return err
	}

	for _, name := range names {
		if !r.DryRun {
			if err := x.store.SetPaused(ctx, name, false, by); err != nil {
				return err
			}
		}
		r.Resumed = append(r.Resumed, name)
	}
	return nil
}

// distrustKeysAfterRename drops the option SameKeysSince if a consumer or an effect was renamed
// since the backup. Idempotency keys are derived from these names.
func (x *recoverer) distrustKeysAfterRename(consumers []yekbar.ConsumerStatus, r *Recovery) {
	if x.keysMayDiffer() {
		return
	}

	for _, name := range x.state.Names {
		// A former name is listed until its rows have moved, but has no SeenAt.
		inUse := slices.ContainsFunc(consumers, func(c yekbar.ConsumerStatus) bool {
			return c.Name == name && !c.SeenAt.IsZero()
		})
		if !inUse {
			r.warn("--same-keys-since is ignored: %s was renamed since the backup, and that changes keys", words.ShellQuote(name))
			x.options.SameKeysSince = time.Time{}
			return
		}
	}
}

// keysMayDiffer reports whether a call may now have another idempotency key than before the restore.
func (x *recoverer) keysMayDiffer() bool { return x.options.SameKeysSince.IsZero() }

// needsMarking reports whether c is an effect whose calls this run has to mark.
func (x *recoverer) needsMarking(c yekbar.ConsumerStatus) bool {
	return IsEffect(c) && x.state.Holds(c.Name) && !slices.Contains(x.options.KeepPaused, c.Name)
}

// markEffects marks the calls of all effects that need it, and returns the names of these effects.
func (x *recoverer) markEffects(ctx context.Context, consumers []yekbar.ConsumerStatus, r *Recovery, by yekbar.Actor) (marked []string, err error) {
	r.Unknown = map[string]int{}
	r.Unclear = map[string]int{}

	for _, c := range consumers {
		if !x.needsMarking(c) {
			continue
		}
		if !c.Paused && !c.SeenAt.IsZero() {
			r.warn("%s was not paused, so it may have repeated calls since %s: look for doubles at its destination", words.ShellQuote(c.Name), words.Time(x.state.Began))
		}
		if err := x.markCalls(ctx, c.Name, r, by); err != nil {
			return nil, err
		}
		marked = append(marked, c.Name)
	}
	return marked, nil
}

// saveState stores the state, except in a dry run.
func (x *recoverer) saveState(ctx context.Context, s recovery.State, r *Recovery, by yekbar.Actor) error {
	if r.DryRun {
		return nil
	}
	return recovery.Recover.Write(ctx, x.store, s, by)
}

// markCalls marks each parked or dead call of an effect, and counts the waiting calls in r.
func (x *recoverer) markCalls(ctx context.Context, effect string, r *Recovery, by yekbar.Actor) error {
	counts := r.Unclear
	if x.keysMayDiffer() {
		counts = r.Unknown
	}

	filter := yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: effect}, NoErrors: true}
	for e, err := range x.heldEffects(ctx, filter) {
		if err != nil {
			return err
		}
		if !r.DryRun {
			if err := x.markCall(ctx, e); err != nil {
				return err
			}
		}
		if e.State == yekbar.StateParked && !e.Answered() {
			counts[effect]++
		}
	}
	if r.DryRun {
		return nil
	}

	// If the effect is being renamed, a call may have moved to the new name before it was marked.
	pausedBy, _, err := x.store.Paused(ctx, effect)
	if err != nil {
		return err
	}
	if pausedBy == settings.Renamed() {
		return Partly("the recovery is not finished: effect %q is being renamed. Let a worker with the new name run for a minute, or restart one, and run this command again", effect)
	}

	return x.store.Record(ctx, yekbar.AuditEntry{Action: audit.Restored, Consumer: effect, By: by})
}

// markCall records that one call may have been made before the restore.
func (x *recoverer) markCall(ctx context.Context, e *heldEffect) error {
	calls, err := abilities.Need(x.can.CallMarks)
	if err != nil {
		return err
	}
	holding, err := abilities.Need(x.can.Holding)
	if err != nil {
		return err
	}

	// The call becomes unclear: it counts as begun, and nobody knows its outcome.
	since := x.options.SameKeysSince
	if x.keysMayDiffer() {
		since = e.At
	}
	if err := calls.AssumeCalledSince(ctx, e.Consumer, e.MessageID, since); err != nil {
		return err
	}

	// e has no content, so the whole message is read. A person may have dropped it meanwhile.
	var h *yekbar.HeldMessage
	filter := yekbar.HeldFilter{Consumer: e.Consumer, MessageID: e.MessageID, Limit: 1}
	for found, err := range x.store.Held(ctx, filter) {
		if err != nil {
			return err
		}
		h = found
	}
	if h == nil {
		return nil
	}

	// The header passes the mark on to the effects that this effect will plan.
	h.Message.Header.Set(recovery.Header, recovery.Mark(x.options.SameKeysSince))

	// If the key may have changed, no worker can settle the call: Config.Repeat and Config.Ask
	// would both use the new key. So the message becomes dead, and waits for a person.
	waitsForCall := h.State == yekbar.StateParked && !e.Answered()
	if waitsForCall && x.keysMayDiffer() {
		h.State = yekbar.StateDead
		h.Reason = yekbar.ReasonUnknown

		// Each stored error belongs to one attempt.
		h.Errors = append(h.Errors, errortext.Stamped(recovery.ErrUnknown, nil, ""))
		h.Attempts++
	}

	_, err = holding.Hold(yekbar.IfVersion(ctx, h.Version), h)
	if errors.Is(err, yekbar.ErrChanged) {
		return Partly("the recovery is not finished: effect %q of %q was changed meanwhile. Run this command again", h.MessageID, h.Consumer)
	}
	return err
}

func (x *recoverer) adviseEnd(r *Recovery) {
	if x.hasEffects() {
		r.toDo("Settle the unknown calls as they appear: yekbar effects list. Search each destination by customer, not by key or order number: both may have changed. Orders taken during the recovery are among them.")
	}
	r.toDo("Compare with the other systems: a lost transaction that nobody has repeated may have left messages and charges there.")
	r.toDo("Erase personal data again, then run yekbar doctor and yekbar dead causes.")
}

// PlanCancelRecovery ends a recovery that was begun by mistake. It marks no call.
func (o *Operator) PlanCancelRecovery(ctx context.Context) (*Plan[Recovery], error) {
	x, err := o.newRecoverer(ctx, RecoverOptions{})
	if err != nil {
		return nil, err
	}
	if !x.state.Open() {
		return nil, Refused("no recovery is under way in this database. To end a worker's false alarm of a restore, run: %s", settings.NothingRestored)
	}

	r := Recovery{Change: Change{Action: audit.Recover}, Stage: recovery.Cancelled}
	plan := planWithDryRun(r, x.cancel)
	plan.Warnings = []string{"if the database was restored, workers now repeat the calls that were made since the backup"}
	plan.Question = "cancel the recovery, and resume the effects"
	return plan, nil
}

// cancel ends only the recovery's own pauses. The pauses of a worker's alarm stay.
func (x *recoverer) cancel(ctx context.Context, r *Recovery, by yekbar.Actor) error {
	err := x.resume(ctx, r, by, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c) == recovery.ByRecovery
	})
	if err != nil {
		return err
	}

	alarmIsOn := slices.ContainsFunc(x.consumers, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c) == recovery.ByAlarm
	})
	if alarmIsOn {
		r.toDo("A worker's alarm of a restore is still on. If it is false, run: %s", settings.NothingRestored)
	}

	return x.saveState(ctx, recovery.State{Stage: recovery.Cancelled, Began: x.state.Began}, r, by)
}
