package recovering

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A recoverer plans and runs one part of a recovery. Its fields are read when the plan is made.
type recoverer struct {
	database
	options   Options
	state     recovery.State // as the previous run of the command has left it
	now       time.Time
	consumers []yekbar.ConsumerStatus // including the effects
	readers   []reader                // set by findReaders
}

func newRecoverer(ctx context.Context, o *operate.Operator, options Options) (*recoverer, error) {
	db := databaseOf(o)
	pauseAll, err := recovery.PauseAll.Read(ctx, db.store)
	if err != nil {
		return nil, err
	}
	if pauseAll.Open() {
		return nil, operate.Refused("everything in this database is paused, as in a copy. The recovery of a copy would rewind the brokers of production. If this is production, stop all workers and run: ").
			Then(operate.Run("resume").With("--all").WithReason())
	}

	x := &recoverer{database: db, options: options}
	if x.state, err = recovery.Recover.Read(ctx, db.store); err != nil {
		return nil, err
	}
	if x.now, err = db.operator.Now(ctx); err != nil {
		return nil, err
	}
	x.consumers, err = db.store.Consumers(ctx)
	return x, err
}

func (x *recoverer) hasEffects() bool { return slices.ContainsFunc(x.consumers, operate.IsEffect) }

// keysMayDiffer reports whether a call may now have another idempotency key than before the restore.
func (x *recoverer) keysMayDiffer() bool { return x.options.SameKeysSince.IsZero() }

// checkBackupTime refuses a backup time that is after the beginning of the recovery. An effect's
// Config.Repeat counts from the backup time, so it would certainly end too late.
func (x *recoverer) checkBackupTime(began time.Time) error {
	if x.options.SameKeysSince.After(began) {
		return operate.Refused("--same-keys-since is %s, but the recovery dates from %s: give the time of the backup. If that was made during a recovery, give the time of the backup before",
			words.Time(x.options.SameKeysSince), words.Time(began))
	}
	return nil
}

// planWithDryRun returns a plan whose preview also calls do, but with DryRun set in the result.
func planWithDryRun(r Result, do func(context.Context, *Result, yekbar.Actor) error) *operate.Plan[Result] {
	preview := func(ctx context.Context, r *Result) error {
		r.DryRun = true
		return do(ctx, r, yekbar.Actor{})
	}
	return operate.NewPlan(r, preview, do)
}

// saveState stores the state, except in a dry run.
func (x *recoverer) saveState(ctx context.Context, s recovery.State, r *Result, by yekbar.Actor) error {
	if r.DryRun {
		return nil
	}
	return recovery.Recover.Write(ctx, x.store, s, by)
}

// resume resumes the paused consumers that are chosen, and warns of the others. In a dry run it
// only names them.
func (x *recoverer) resume(ctx context.Context, r *Result, by yekbar.Actor, chosen func(yekbar.ConsumerStatus) bool) error {
	names, err := x.operator.ChooseToResume(ctx, &r.Change, chosen)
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
