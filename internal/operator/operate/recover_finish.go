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

// PlanFinishRecovery waits for the backlog, marks the calls of all effects and resumes them.
// By applying it, a person says that clients and producers have repeated the lost work.
func (o *Operator) PlanFinishRecovery(ctx context.Context, options RecoverOptions) (*Plan[Recovery], error) {
	x, err := o.newRecoverer(ctx, options)
	if err != nil {
		return nil, err
	}
	r := Recovery{Change: Change{Action: audit.Recover}, Stage: recovery.Finished}
	if r.Missing, err = x.missingAtEnd(ctx); err != nil {
		return nil, err
	}
	switch x.state.Stage {
	case recovery.Rewound:
	case recovery.Finished:
		return x.planFinished(r), nil
	case recovery.Begun:
		return nil, Refused("the first part of the recovery was interrupted: stop all workers, and run this command without --finish")
	default:
		return nil, Refused("no recovery has begun in this database: stop all workers, and run this command without --finish")
	}
	if err := x.checkFinish(ctx); err != nil {
		return nil, err
	}
	if len(x.KeepPaused) > 0 {
		r.Stage = recovery.Rewound
	}
	p := planRecovery(r, x.finish)
	if blind := x.blind(); len(blind) > 0 {
		p.Warnings = []string{"this command can't see the backlog in the broker of " + words.Quoted(blind) + ": finish only when it is empty"}
	}
	for _, c := range x.all {
		if c.Dead > 0 && !IsEffect(c) && slices.ContainsFunc(x.all, IsEffect) {
			p.Warnings = append(p.Warnings, words.ShellQuote(c.Name)+" has dead messages. If one was replayed since the backup, replay it before you finish: afterwards it would repeat its calls")
		}
	}
	if len(r.Missing) > 0 && slices.ContainsFunc(x.all, IsEffect) {
		p.Warnings = append(p.Warnings, "a broker could not deliver everything again; --dry-run names the offsets. Have those messages resent before you finish: afterwards they would repeat their calls")
	}
	p.Question = "finish the recovery, because clients and producers have repeated all lost work"
	return p, nil
}

// planRecovery returns a plan whose preview is do with Recovery.DryRun.
func planRecovery(r Recovery, do func(context.Context, *Recovery, yekbar.Actor) error) *Plan[Recovery] {
	return &Plan[Recovery]{result: r, apply: do, preview: func(ctx context.Context, r *Recovery) error {
		r.DryRun = true
		return do(ctx, r, yekbar.Actor{})
	}}
}

// planFinished changes nothing. It repeats the advice, which a killed command has not printed.
func (x *recoverer) planFinished(r Recovery) *Plan[Recovery] {
	r.warn("nothing was changed: the last recovery was finished at %s. If you have restored since, stop all workers, and run this command without --finish", words.Time(x.state.Entry.At))
	x.adviseEnd(&r)
	return planRecovery(r, func(context.Context, *Recovery, yekbar.Actor) error { return nil })
}

// checkFinish completes the options with those of the first part, and checks them.
func (x *recoverer) checkFinish(ctx context.Context) error {
	if x.SameKeysSince.IsZero() {
		x.SameKeysSince = x.state.SameKeysSince
	}
	if err := x.checkBackupTime(x.state.Began); err != nil {
		return err
	}
	for _, name := range x.KeepPaused {
		if _, err := x.effects(ctx, name); err != nil {
			return err
		}
		if !x.state.Holds(name) {
			return Refused("--keep-paused comes too late for %q: its calls are marked already", name)
		}
	}
	return x.findReaders(ctx)
}

// finish marks all effects before it resumes one, because one can plan another.
func (x *recoverer) finish(ctx context.Context, r *Recovery, by yekbar.Actor) (err error) {
	due := func(c yekbar.ConsumerStatus) bool {
		return IsEffect(c) && x.state.Holds(c.Name) && !slices.Contains(x.KeepPaused, c.Name)
	}
	switch {
	case len(x.state.Marked) > 0 && !slices.ContainsFunc(x.all, due): // an earlier run has come further
	case r.DryRun || x.IgnoreBacklog:
		r.Backlog, err = x.newBacklog().look(ctx)
	default:
		b := x.newBacklog()
		err = b.await(ctx)
		if b.cutAfter > 0 {
			r.toDo("Messages kept coming, so the wait has followed them through %d steps. If a longer chain of your messages leads to a call, look for doubles at its destination.", b.cutAfter)
		}
	}
	if err != nil {
		return err
	}
	s, err := recovery.Recover.Read(ctx, x.store)
	if err != nil {
		return err
	}
	if s.Entry.ID != x.state.Entry.ID {
		return Refused("%s has run yekbar recover meanwhile. Nothing was changed; run this command again", words.Safe(s.Entry.By.Name))
	}
	all, err := x.store.Consumers(ctx)
	if err != nil {
		return err
	}
	if r.Missing, err = x.missingAtEnd(ctx); err != nil { // a worker may have found more during the wait
		return err
	}
	x.doubtKeys(all, r)
	r.Unknown = map[string]int{}
	r.Unclear = map[string]int{}
	for _, c := range all {
		if !due(c) {
			continue
		}
		if !c.Paused && !c.SeenAt.IsZero() {
			r.warn("%s was not paused, so it may have repeated calls since %s: look for doubles at its destination", words.ShellQuote(c.Name), words.Time(s.Began))
		}
		if err := x.markCalls(ctx, c.Name, r, by); err != nil {
			return err
		}
		s.Marked = append(s.Marked, c.Name)
	}
	s.SameKeysSince = x.SameKeysSince
	if err := x.save(ctx, s, r, by); err != nil {
		return err
	}
	err = x.resumeWhere(ctx, r, by, func(c yekbar.ConsumerStatus) bool {
		return recovery.PauseOf(c).ForRestore() && !slices.Contains(x.KeepPaused, c.Name)
	})
	if err != nil {
		return err
	}
	if len(x.KeepPaused) > 0 {
		r.toDo("Settle the unknown calls: yekbar effects list. Search each destination by customer, not by key or order number.")
		r.toDo("Then run this command again without --keep-paused.")
		return nil
	}
	x.adviseEnd(r)
	if r.DryRun {
		return nil
	}
	if err := settings.Recovered(ctx, x.can.Settings); err != nil {
		return err
	}
	s.Stage = recovery.Finished
	return x.save(ctx, s, r, by)
}

// doubtKeys drops SameKeysSince if something was renamed since the backup. Keys are derived
// from the names of consumers and effects.
func (x *recoverer) doubtKeys(all []yekbar.ConsumerStatus, r *Recovery) {
	for _, name := range x.state.Names {
		// A former name is listed until its rows have moved, but has no SeenAt.
		kept := slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == name && !c.SeenAt.IsZero() })
		if !kept && !x.SameKeysSince.IsZero() {
			r.warn("--same-keys-since is ignored: %s was renamed since the backup, and that changes keys", words.ShellQuote(name))
			x.SameKeysSince = time.Time{}
		}
	}
}

func (x *recoverer) save(ctx context.Context, s recovery.State, r *Recovery, by yekbar.Actor) error {
	if r.DryRun {
		return nil
	}
	return recovery.Recover.Write(ctx, x.store, s, by)
}

// markCalls records that each call of an effect may have been made.
func (x *recoverer) markCalls(ctx context.Context, effect string, r *Recovery, by yekbar.Actor) error {
	counts := r.Unclear
	if x.SameKeysSince.IsZero() {
		counts = r.Unknown
	}
	for e, err := range x.heldEffects(ctx, yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: effect}, NoErrors: true}) {
		if err == nil && !r.DryRun {
			err = x.markCall(ctx, e)
		}
		if err != nil {
			return err
		}
		if e.State == yekbar.StateParked && e.calls.Answer == nil {
			counts[effect]++
		}
	}
	if r.DryRun {
		return nil
	}
	switch pausedBy, _, err := x.store.Paused(ctx, effect); {
	case err != nil:
		return err
	case pausedBy == settings.Renamed(): // a call may have moved away before it was marked
		return Partly("the recovery is not finished: effect %q is being renamed. Let a worker with the new name run for a minute, or restart one, and run this command again", effect)
	}
	return x.store.Record(ctx, yekbar.AuditEntry{Action: audit.Restored, Consumer: effect, By: by})
}

// markCall records an unclear call, and adds recovery.Header. If the keys may have changed,
// a waiting call dies: Config.Repeat and Config.Ask would both use the new key.
func (x *recoverer) markCall(ctx context.Context, e *heldEffect) error {
	calls, err := abilities.Need(x.can.CallMarks)
	if err != nil {
		return err
	}
	holding, err := abilities.Need(x.can.Holding)
	if err != nil {
		return err
	}
	since := x.SameKeysSince
	if since.IsZero() {
		since = e.At
	}
	if err := calls.AssumeCalledSince(ctx, e.Consumer, e.MessageID, since); err != nil {
		return err
	}
	var h *yekbar.HeldMessage
	for h, err = range x.store.Held(ctx, yekbar.HeldFilter{Consumer: e.Consumer, MessageID: e.MessageID, Limit: 1}) {
		if err != nil {
			return err
		}
	}
	if h == nil { // a person has dropped it meanwhile
		return nil
	}
	h.Message.Header.Set(recovery.Header, recovery.Mark(x.SameKeysSince))
	if x.SameKeysSince.IsZero() && h.State == yekbar.StateParked && e.calls.Answer == nil {
		h.State, h.Reason, h.Errors = yekbar.StateDead, yekbar.ReasonUnknown, append(h.Errors, errortext.Stamped(recovery.ErrUnknown, nil, ""))
		h.Attempts++ // each error has one
	}
	_, err = holding.Hold(yekbar.IfVersion(ctx, h.Version), h)
	if errors.Is(err, yekbar.ErrChanged) {
		return Partly("the recovery is not finished: effect %q of %q was changed meanwhile. Run this command again", h.MessageID, h.Consumer)
	}
	return err
}

// resumeWhere resumes the paused consumers that are chosen, and warns of the others.
func (o *Operator) resumeWhere(ctx context.Context, r *Recovery, by yekbar.Actor, chosen func(yekbar.ConsumerStatus) bool) error {
	all, err := o.store.Consumers(ctx)
	if err != nil {
		return err
	}
	for _, c := range all {
		if !c.Paused {
			continue
		}
		if !chosen(c) {
			r.warn("%s stays paused, by %s: %s", words.ShellQuote(c.Name), words.Safe(c.PausedBy.Name), words.Safe(c.PausedBy.Reason))
			continue
		}
		if !r.DryRun {
			if err := o.store.SetPaused(ctx, c.Name, false, by); err != nil {
				return err
			}
		}
		r.Resumed = append(r.Resumed, c.Name)
	}
	return nil
}

func (x *recoverer) adviseEnd(r *Recovery) {
	if slices.ContainsFunc(x.all, IsEffect) {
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
	p := planRecovery(r, func(ctx context.Context, r *Recovery, by yekbar.Actor) error {
		if err := o.resumeWhere(ctx, r, by, func(c yekbar.ConsumerStatus) bool { return recovery.Recover.Paused(c.PausedBy) }); err != nil {
			return err
		}
		if slices.ContainsFunc(x.all, func(c yekbar.ConsumerStatus) bool { return c.Paused && c.PausedBy == settings.Alarm() }) {
			r.toDo("A worker's alarm of a restore is still on. If it is false, run: %s", settings.NothingRestored)
		}
		return x.save(ctx, recovery.State{Stage: recovery.Cancelled, Began: x.state.Began}, r, by)
	})
	p.Warnings = []string{"if the database was restored, workers now repeat the calls that were made since the backup"}
	p.Question = "cancel the recovery, and resume the effects"
	return p, nil
}
