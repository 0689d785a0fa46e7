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
	Wait time.Duration
	// IgnoreBacklog skips the wait. The calls that the backlog plans later are not marked.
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
	Backlog []string                   `json:"backlog,omitempty"` // only if it was not waited for
	// Missing has the messages that the brokers can't deliver again.
	Missing []Loss `json:"missing,omitempty"`
	// Unknown and Unclear count the marked calls of each effect. A person settles the unknown
	// ones, and a worker the unclear ones.
	Unknown map[string]int `json:"unknown,omitempty"`
	Unclear map[string]int `json:"unclear,omitempty"`
	Resumed []string       `json:"resumed,omitempty"`
	// ToDo has the steps that only a person can take, in order.
	ToDo []string `json:"to_do,omitempty"`
}

func (r *Recovery) toDo(format string, args ...any) {
	r.ToDo = append(slices.Clip(r.ToDo), fmt.Sprintf(format, args...))
}

// A recoverer plans and runs one part of a recovery. Its fields are read when the plan is made.
type recoverer struct {
	*Operator
	options   RecoverOptions
	state     recovery.State // as the previous run of the command has left it
	now       time.Time
	consumers []yekbar.ConsumerStatus // including the effects
	readers   []reader                // set by findReaders
}

func (o *Operator) newRecoverer(ctx context.Context, options RecoverOptions) (*recoverer, error) {
	pauseAll, err := recovery.PauseAll.Read(ctx, o.store)
	if err != nil {
		return nil, err
	}
	if pauseAll.Open() {
		return nil, Refused("everything in this database is paused, as in a copy. The recovery of a copy would rewind the brokers of production. If this is production, stop all workers and run: ").
			Then(Run("resume").With("--all").WithReason())
	}

	x := &recoverer{Operator: o, options: options}
	if x.state, err = recovery.Recover.Read(ctx, o.store); err != nil {
		return nil, err
	}
	if x.now, err = o.Now(ctx); err != nil {
		return nil, err
	}
	x.consumers, err = o.store.Consumers(ctx)
	return x, err
}

func (x *recoverer) hasEffects() bool { return slices.ContainsFunc(x.consumers, IsEffect) }

// checkBackupTime refuses a backup time that is after the beginning of the recovery. An effect's
// Config.Repeat counts from the backup time, so it would certainly end too late.
func (x *recoverer) checkBackupTime(began time.Time) error {
	if x.options.SameKeysSince.After(began) {
		return Refused("--same-keys-since is %s, but the recovery dates from %s: give the time of the backup. If that was made during a recovery, give the time of the backup before",
			words.Time(x.options.SameKeysSince), words.Time(began))
	}
	return nil
}

// PlanRecover plans the first part of a recovery: it pauses the effects, and rewinds the brokers.
// All workers must be stopped.
//
// It never trusts the stored stage to skip a step: the backup may have been made during an
// earlier recovery.
func (o *Operator) PlanRecover(ctx context.Context, options RecoverOptions) (*Plan[Recovery], error) {
	x, err := o.newRecoverer(ctx, options)
	if err != nil {
		return nil, err
	}

	b := &beginning{recoverer: x, next: x.nextState()}
	if err := x.checkBackupTime(b.next.Began); err != nil {
		return nil, err
	}
	if err := x.findReaders(ctx); err != nil {
		return nil, err
	}

	r := Recovery{
		Change:  Change{Action: audit.Recover},
		Stage:   recovery.Rewound,
		Rewound: map[string]map[string]Move{},
	}
	if r.Paused, err = x.effectsToPause(); err != nil {
		return nil, err
	}

	if b.rewinds, err = x.planRewinds(ctx); err != nil {
		return nil, err
	}
	for _, w := range b.rewinds {
		r.Rewound[w.result.Consumer] = w.result.Partitions
		r.Warnings = append(r.Warnings, w.result.Warnings...)
	}

	if b.missing, err = x.missingAtBegin(ctx); err != nil {
		return nil, err
	}
	if r.Missing, err = x.describeMissing(ctx, b.missing); err != nil {
		return nil, err
	}

	x.adviseStart(&r)
	return NewPlan(r, b.preview, b.apply), nil
}

// A beginning is the first part of a recovery, after it was planned.
type beginning struct {
	*recoverer
	next    recovery.State // apply stores it with each stage
	rewinds []*rewind
	missing losses.Records // the messages that the brokers can't deliver again
}

func (b *beginning) preview(_ context.Context, r *Recovery) error {
	r.DryRun = true

	seen := lastSeen(b.consumers)
	if !b.options.WorkersStopped && b.now.Sub(seen) < signOfLifeWait {
		r.warn("a worker gave a sign of life %s ago: without --dry-run, the command refuses if it still runs", words.Age(b.now, seen))
	}
	return nil
}

func (b *beginning) apply(ctx context.Context, r *Recovery, by yekbar.Actor) error {
	// Workers may run if the command is only repeated, and has nothing to pause or rewind.
	isRepeated := b.state.Stage == recovery.Rewound && len(b.state.Marked) == 0
	hasWork := len(r.Paused) > 0 || len(b.rewinds) > 0
	if !isRepeated || hasWork {
		if err := b.checkAllStopped(ctx); err != nil {
			return err
		}
	}

	// Once this state is stored, an effect pauses itself at its start, even if the backup doesn't
	// know it. If the command is killed from here on, the stage makes the second part refuse.
	state := b.next
	state.Stage = recovery.Begun
	if err := recovery.Recover.Write(ctx, b.store, state, by); err != nil {
		return err
	}
	for _, name := range r.Paused {
		if err := recovery.Recover.Pause(ctx, b.store, name, by); err != nil {
			return err
		}
	}

	if b.options.Migrate != nil {
		if err := b.options.Migrate(ctx); err != nil {
			return err
		}
	}

	if err := b.storeMissing(ctx, b.missing); err != nil {
		return err
	}
	if err := b.rewindBrokers(ctx, by); err != nil {
		return err
	}

	state.Stage = recovery.Rewound
	return recovery.Recover.Write(ctx, b.store, state, by)
}

// rewindTimeout limits the rewind of one consumer's broker.
const rewindTimeout = 2 * time.Minute

func (b *beginning) rewindBrokers(ctx context.Context, by yekbar.Actor) error {
	for _, w := range b.rewinds {
		if err := ctx.Err(); err != nil {
			return err
		}

		// Ctrl-C must not interrupt a rewind. On JetStream, a rewind deletes the subscription,
		// and then creates it again.
		uninterrupted, cancel := context.WithTimeout(context.WithoutCancel(ctx), rewindTimeout)
		result := w.result
		err := w.apply(uninterrupted, &result, by)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// nextState returns the state that the first part stores, without its stage.
func (x *recoverer) nextState() recovery.State {
	next := recovery.State{Began: x.now, SameKeysSince: x.options.SameKeysSince}
	if x.state.Open() {
		next.Began = x.state.Began
		next.Names = x.state.Names
	}

	// The second part needs the names of the backup to notice a rename.
	for _, c := range x.consumers {
		if !c.SeenAt.IsZero() && !slices.Contains(next.Names, c.Name) {
			next.Names = append(next.Names, c.Name)
		}
	}
	return next
}

// effectsToPause returns the effects that are not paused yet. So a person's pause stays as it is.
func (x *recoverer) effectsToPause() (names []string, err error) {
	for _, c := range x.consumers {
		isNamed := slices.Contains(x.options.Effects, c.Name)
		readsBroker := !IsEffect(c) && c.Subscription != ""
		if isNamed && readsBroker {
			return nil, Refused("--effect names %q, which is a consumer of %q", c.Name, c.Subscription)
		}

		isEffect := isNamed || IsEffect(c)
		if isEffect && !c.Paused {
			names = append(names, c.Name)
		}
	}

	// The person may also name effects that are newer than the backup.
	for _, name := range distinct(x.options.Effects) {
		if !hasConsumer(x.consumers, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

func hasConsumer(all []yekbar.ConsumerStatus, name string) bool {
	return slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == name })
}

// checkAllStopped refuses while any worker runs. So a command that is repeated by mistake
// doesn't pause production.
func (x *recoverer) checkAllStopped(ctx context.Context) error {
	if x.options.WorkersStopped {
		return nil
	}

	c, err := x.findRunning(ctx, x.consumers, x.options.Watching)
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

// adviseStart adds the warnings of the first part, and the steps that are left to the person.
func (x *recoverer) adviseStart(r *Recovery) {
	if x.state.Stage == recovery.Finished {
		r.warn("this is a new recovery; the last one was finished at %s. If nothing was restored since, end it with --cancel", words.Time(x.state.Entry.At))
	}
	if seen := lastSeen(x.consumers); !seen.IsZero() && x.options.SameKeysSince.After(seen.Add(aliveFor)) {
		r.warn("the last sign of life in this database is from %s. If the backup is that old, --same-keys-since is too late, and a call can take effect twice", words.Time(seen))
	}

	r.toDo("Raise your own sequences past the lost values. Repeat the decisions made since the backup: pauses, replays, discards, yekbar erase --force.")
	r.toDo("Start the workers, relays and HTTP endpoints. The effects stay paused.")
	for _, c := range x.readers {
		if c.positioner == nil {
			r.toDo("%s is not rewound, because %s. Have its producers resend, with the same IDs, everything that was not yet applied at the backup.", words.ShellQuote(c.Name), c.whyNotRewound)
		}
	}
	r.toDo("Have HTTP clients repeat their requests since the backup, with the same keys. Have producers resend the messages that a broker has deleted since.")
	r.toDo("Only then run this command again with --finish. It protects the calls that are planned by then.")
	if x.keysMayDiffer() {
		r.toDo("Settle each of these calls yourself. If all effects keep their keys, finish with --same-keys-since instead, and workers do it; see --help.")
	}
}
