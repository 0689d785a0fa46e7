package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A recovery has two parts, because a person starts the workers in between. PlanRecover
// pauses the effects and rewinds the brokers. PlanFinishRecovery waits for the backlog, marks
// the calls and resumes the effects. Every step may be repeated.

// RecoverOptions are the same for both parts of a recovery.
type RecoverOptions struct {
	Brokers []RecoverBroker
	// NoRewind names consumers whose broker is neither rewound nor waited for.
	NoRewind []string
	// SameKeysSince is the time of the backup, if each lost effect is planned again with its
	// old key. Zero: a person decides about each call.
	SameKeysSince time.Time

	// These are for PlanRecover.

	// Effects names effects that the backup doesn't know.
	Effects []string
	// To has positions by consumer and partition. A saved position wins if it is earlier.
	To map[string]map[string]string
	// WorkersStopped, ApplyAgain and Watching are those of RewindOptions.
	WorkersStopped, ApplyAgain bool
	Watching                   func(age, limit time.Duration) error
	// Migrate updates the tables, after all checks have passed. It may be nil.
	Migrate func(context.Context) error

	// These are for PlanFinishRecovery.

	// KeepPaused names effects that a later finish marks and resumes.
	KeepPaused []string
	// Wait is how long a backlog is waited for.
	Wait          time.Duration
	IgnoreBacklog bool
	// Waiting is told of each part of the backlog, once. It may be nil.
	Waiting func(backlog string)
}

// A Recovery is the result of one part of a recovery.
type Recovery struct {
	Change
	DryRun  bool                       `json:"dry_run"`
	Stage   recovery.Stage             `json:"stage"`
	Paused  []string                   `json:"paused,omitempty"`
	Rewound map[string]map[string]Move `json:"rewound,omitempty"` // by consumer and partition
	Backlog []string                   `json:"backlog,omitempty"` // that was not waited for
	// Missing has the messages that the brokers can't deliver again.
	Missing []Loss `json:"missing,omitempty"`
	// Unknown and Unclear count the marked calls of each effect. A person settles the unknown
	// ones, and a worker the unclear ones.
	Unknown map[string]int `json:"unknown,omitempty"`
	Unclear map[string]int `json:"unclear,omitempty"`
	Resumed []string       `json:"resumed,omitempty"`
	// ToDo says what only a person can do, in order.
	ToDo []string `json:"to_do,omitempty"`
}

func (r *Recovery) toDo(format string, args ...any) {
	r.ToDo = append(slices.Clip(r.ToDo), fmt.Sprintf(format, args...))
}

// A recoverer has what one part of a recovery has read for its plan.
type recoverer struct {
	*Operator
	RecoverOptions
	state   recovery.State
	now     time.Time
	all     []yekbar.ConsumerStatus
	readers []reader
	missing losses.Records // only in the first part
}

func (o *Operator) newRecoverer(ctx context.Context, options RecoverOptions) (*recoverer, error) {
	x := &recoverer{Operator: o, RecoverOptions: options}
	everything, err := recovery.PauseAll.Read(ctx, o.store)
	if err != nil {
		return nil, err
	}
	if everything.Open() {
		return nil, Refused("everything in this database is paused, as in a copy. The recovery of a copy would rewind the brokers of production. If this is production, stop all workers and run: ").
			Then(Run("resume").With("--all").WithReason())
	}
	if x.state, err = recovery.Recover.Read(ctx, o.store); err != nil {
		return nil, err
	}
	if x.now, err = o.Now(ctx); err != nil {
		return nil, err
	}
	x.all, err = o.store.Consumers(ctx)
	return x, err
}

// checkBackupTime refuses a time with which Config.Repeat would certainly end too late.
func (x *recoverer) checkBackupTime(began time.Time) error {
	if x.SameKeysSince.After(began) {
		return Refused("--same-keys-since is %s, but the recovery dates from %s: give the time of the backup. If that was made during a recovery, give the time of the backup before",
			words.Time(x.SameKeysSince), words.Time(began))
	}
	return nil
}

// PlanRecover begins a recovery, after the database was restored. All workers must be stopped.
//
// It never trusts the stored stage to skip a step: the backup may have been made during an
// earlier recovery.
func (o *Operator) PlanRecover(ctx context.Context, options RecoverOptions) (*Plan[Recovery], error) {
	x, err := o.newRecoverer(ctx, options)
	if err != nil {
		return nil, err
	}
	next := recovery.State{Began: x.now, SameKeysSince: x.SameKeysSince}
	if x.state.Open() {
		next.Began = x.state.Began
		next.Names = x.state.Names
	}
	for _, c := range x.all {
		if !c.SeenAt.IsZero() && !slices.Contains(next.Names, c.Name) {
			next.Names = append(next.Names, c.Name)
		}
	}
	if err := x.checkBackupTime(next.Began); err != nil {
		return nil, err
	}
	if err := x.findReaders(ctx); err != nil {
		return nil, err
	}
	r := Recovery{Change: Change{Action: audit.Recover}, Stage: recovery.Rewound, Rewound: map[string]map[string]Move{}}
	if r.Paused, err = x.effectsToPause(); err != nil {
		return nil, err
	}
	rewinds, err := x.planRewinds(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range rewinds {
		r.Rewound[p.result.Consumer] = p.result.Partitions
		r.Warnings = append(r.Warnings, p.result.Warnings...)
	}
	if x.missing, err = x.missingAtBegin(ctx); err != nil {
		return nil, err
	}
	if r.Missing, err = x.describeMissing(ctx, x.missing); err != nil {
		return nil, err
	}
	x.adviseStart(&r)
	return &Plan[Recovery]{
		result: r,
		preview: func(_ context.Context, r *Recovery) error {
			r.DryRun = true
			if seen := lastSign(x.all); !x.WorkersStopped && x.now.Sub(seen) < signWait {
				r.warn("a worker gave a sign of life %s ago: without --dry-run, the command refuses if it still runs", words.Age(x.now, seen))
			}
			return nil
		},
		apply: func(ctx context.Context, r *Recovery, by yekbar.Actor) error {
			if x.state.Stage != recovery.Rewound || len(x.state.Marked)+len(r.Paused)+len(rewinds) > 0 {
				if err := x.checkAllStopped(ctx); err != nil {
					return err
				}
			}
			return x.begin(ctx, next, r.Paused, rewinds, by)
		},
	}, nil
}

// rewindTimeout limits a rewind. Ctrl-C doesn't interrupt one: on JetStream it deletes the
// subscription, and then creates it again.
const rewindTimeout = 2 * time.Minute

func (x *recoverer) begin(ctx context.Context, s recovery.State, effects []string, rewinds []*Plan[Rewound], by yekbar.Actor) error {
	s.Stage = recovery.Begun
	if err := recovery.Recover.Write(ctx, x.store, s, by); err != nil {
		return err
	}
	for _, name := range effects {
		if err := recovery.Recover.Pause(ctx, x.store, name, by); err != nil {
			return err
		}
	}
	if x.Migrate != nil {
		if err := x.Migrate(ctx); err != nil {
			return err
		}
	}
	if err := x.storeMissing(ctx, x.missing); err != nil {
		return err
	}
	for _, p := range rewinds {
		if err := ctx.Err(); err != nil {
			return err
		}
		whole, cancel := context.WithTimeout(context.WithoutCancel(ctx), rewindTimeout)
		_, err := p.Apply(whole, by)
		cancel()
		if err != nil {
			return err
		}
	}
	s.Stage = recovery.Rewound
	return recovery.Recover.Write(ctx, x.store, s, by)
}

// effectsToPause leaves out those that are paused, so that a person's pause stays as it is.
func (x *recoverer) effectsToPause() (names []string, err error) {
	for _, c := range x.all {
		isNamed := slices.Contains(x.RecoverOptions.Effects, c.Name)
		if isNamed && !IsEffect(c) && c.Subscription != "" {
			return nil, Refused("--effect names %q, which is a consumer of %q", c.Name, c.Subscription)
		}
		if (isNamed || IsEffect(c)) && !c.Paused {
			names = append(names, c.Name)
		}
	}
	for _, name := range distinct(x.RecoverOptions.Effects) {
		if _, err := named("effect", name, x.all); err != nil {
			names = append(names, name)
		}
	}
	return names, nil
}

// checkAllStopped refuses while any worker runs. So a command that is repeated by mistake
// doesn't pause production.
func (x *recoverer) checkAllStopped(ctx context.Context) error {
	if x.WorkersStopped {
		return nil
	}
	c, err := x.findRunning(ctx, x.all, x.Watching)
	if err != nil || c == nil {
		return err
	}
	refusal := Refused("a worker of %q still runs: it gave a sign of life at %s. Nothing was changed. After a restore, stop all workers, relays and HTTP endpoints, and run this command again", c.Name, words.Time(c.SeenAt))
	switch x.state.Stage {
	case recovery.Rewound:
		return refusal.Then(". To go on with the recovery of ", words.Time(x.state.Began), " instead, add ", Option("finish"))
	case recovery.Finished:
		return refusal.Then(". The last recovery was finished at ", words.Time(x.state.Entry.At))
	}
	return refusal
}

func (x *recoverer) adviseStart(r *Recovery) {
	if x.state.Stage == recovery.Finished {
		r.warn("this is a new recovery; the last one was finished at %s. If nothing was restored since, end it with --cancel", words.Time(x.state.Entry.At))
	}
	if seen := lastSign(x.all); !seen.IsZero() && x.SameKeysSince.After(seen.Add(aliveFor)) {
		r.warn("the last sign of life in this database is from %s. If the backup is that old, --same-keys-since is too late, and a call can take effect twice", words.Time(seen))
	}
	r.toDo("Raise your own sequences past the lost values. Repeat the decisions made since the backup: pauses, replays, discards, yekbar erase --force.")
	r.toDo("Start the workers, relays and HTTP endpoints. The effects stay paused.")
	for _, c := range x.readers {
		if c.positioner == nil {
			r.toDo("%s is not rewound, because %s. Have its producers resend, with the same IDs, everything that was not yet applied at the backup.", words.ShellQuote(c.Name), c.whyNot)
		}
	}
	r.toDo("Have HTTP clients repeat their requests since the backup, with the same keys. Have producers resend the messages that a broker has deleted since.")
	r.toDo("Only then run this command again with --finish. It protects the calls that are planned by then.")
	if x.SameKeysSince.IsZero() {
		r.toDo("Settle each of these calls yourself. If all effects keep their keys, finish with --same-keys-since instead, and workers do it; see --help.")
	}
}
