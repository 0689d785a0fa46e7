package recovering

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// RewindOptions say which broker is rewound, and to where.
type RewindOptions struct {
	Broker broker.Positioner
	// Subscription is the one that Broker reads; "": unknown.
	Subscription string
	// To has the position of each partition. Empty: the positions that the
	// workers have saved in the database.
	To map[string]string
	// WorkersStopped skips the check that no worker runs.
	WorkersStopped bool
	// ApplyAgain also rewinds if claims are missing. Messages that were applied
	// can then be applied a second time.
	ApplyAgain bool
	// Watching is called before Apply begins to watch for a worker that still runs. It
	// gets the age of the last sign of life, and how long Apply watches. Its error stops
	// Apply. It may be nil.
	Watching func(age, limit time.Duration) error
}

// Rewound is the result of a rewind.
type Rewound struct {
	operate.Change
	DryRun     bool            `json:"dry_run"`
	Partitions map[string]Move `json:"partitions"` // only those that move
	// InPlace is set if a partition keeps its position, but forgets the acknowledgements after it.
	InPlace bool `json:"in_place,omitempty"`
	// Forward is set if the partitions return to the saved positions from before a takeover.
	Forward bool `json:"-"`
	// Missing has the messages that the broker can't deliver again.
	Missing []operate.Loss `json:"missing,omitempty"`
	// HasEffects is set if the database has effects, which also need a step after a
	// restore; see operate.Operator.PlanRestored.
	HasEffects bool `json:"-"`
}

func (r *Rewound) changesNothing() bool { return len(r.Partitions) == 0 && !r.InPlace }

// A rewind sets the broker of one consumer back.
type rewind struct {
	database
	options  RewindOptions
	consumer yekbar.ConsumerStatus
	saved    map[string]string // the consumer's positions in the database
	to       map[string]string // the target of each partition
	byPerson bool              // whether a person has named targets
	result   Rewound           // as far as prepare knows it
}

// PlanRewind has the broker deliver acknowledged messages again. Their claims keep
// them from being applied a second time. So it refuses to go back to messages that
// may have no claims.
func PlanRewind(ctx context.Context, o *operate.Operator, consumer string, options RewindOptions) (*operate.Plan[Rewound], error) {
	db := databaseOf(o)
	all, err := db.store.Consumers(ctx)
	if err != nil {
		return nil, err
	}
	c, err := operate.Named("consumer", consumer, all)
	if err != nil {
		return nil, err
	}
	if readsAnother(c, options.Subscription) {
		return nil, operate.Refused("consumer %q reads %q, but --broker is %q: a rewind would bring messages that are not for this consumer", consumer, c.Subscription, options.Subscription)
	}

	saved, err := db.store.Positions(ctx, consumer)
	if err != nil {
		return nil, err
	}
	w := &rewind{database: db, options: options, consumer: c, saved: saved, to: saved}
	if len(options.To) > 0 {
		w.to = options.To
		w.byPerson = true
		return w.plan(ctx, all)
	}

	// After a reset of its offsets, the subscription may be too far back, and not too far ahead.
	record, err := w.readTakeover(ctx)
	if err != nil {
		return nil, err
	}
	wentBack, err := record.WentBack(ctx, abilities.OfSource(options.Broker).Comparer)
	if err != nil {
		return nil, err
	}
	if wentBack {
		return w.planReturn(ctx, record)
	}

	if len(saved) == 0 {
		return nil, operate.NotFound("the database has no position of consumer %q: none of its workers has acknowledged a message. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead of rewinding. Otherwise use --to PARTITION=POSITION, with a position before everything that was lost", consumer)
	}
	return w.plan(ctx, all)
}

// plan returns the plan of a rewind that is no part of a recovery. all are all consumers.
func (w *rewind) plan(ctx context.Context, all []yekbar.ConsumerStatus) (*operate.Plan[Rewound], error) {
	if err := w.prepare(ctx, all); err != nil {
		return nil, err
	}

	missing, err := findMissing(ctx, w.consumer.Name, w.options.Broker, w.saved, w.options.To)
	if err != nil {
		return nil, err
	}
	if w.result.Missing, err = w.describeMissing(ctx, missing); err != nil {
		return nil, err
	}

	apply := func(ctx context.Context, r *Rewound, by yekbar.Actor) error {
		if err := w.apply(ctx, r, by); err != nil {
			return err
		}
		return w.storeMissing(ctx, missing)
	}
	return operate.NewPlan(w.result, w.preview, apply), nil
}

const appliesAgain = "Messages without a claim will be applied, even if they were applied before."

// prepare finds out which partitions move, and sets w.result. Without the option ApplyAgain, it
// also checks that the messages have claims.
func (w *rewind) prepare(ctx context.Context, all []yekbar.ConsumerStatus) error {
	w.result = Rewound{
		Change:     operate.Change{Action: audit.Rewind, Consumer: w.consumer.Name},
		HasEffects: slices.ContainsFunc(all, operate.IsEffect),
	}
	if _, err := w.findMoves(ctx, &w.result); err != nil {
		return err
	}

	if w.options.ApplyAgain {
		w.result.Outcome = appliesAgain
		return nil
	}

	w.result.Outcome = "Messages that have a claim are duplicates, and are not applied again."
	if err := w.checkTakeover(ctx); err != nil {
		return err
	}
	return w.checkClaims(ctx, all)
}

func (w *rewind) preview(ctx context.Context, r *Rewound) error {
	r.DryRun = true
	if r.changesNothing() || w.options.WorkersStopped {
		return nil
	}

	now, err := w.operator.Now(ctx)
	if err != nil {
		return err
	}
	if seen := w.consumer.SeenAt; now.Sub(seen) < signOfLifeWait {
		r.Warn("a worker gave a sign of life %s ago: without --dry-run, the command refuses if it still runs", words.Age(now, seen))
	}
	return nil
}

func (w *rewind) apply(ctx context.Context, r *Rewound, by yekbar.Actor) error {
	if r.changesNothing() {
		return nil
	}
	if err := w.checkStopped(ctx); err != nil {
		return err
	}

	// The broker is asked again. Somebody else may have rewound further since the plan was made,
	// and going forward would skip messages.
	moves, err := w.findMoves(ctx, r)
	if err != nil || r.changesNothing() {
		return err
	}
	return w.move(ctx, moves, by)
}

// move writes the audit log, and sets the broker's positions.
func (w *rewind) move(ctx context.Context, moves map[string]Move, by yekbar.Actor) error {
	detail, err := json.Marshal(moves)
	if err != nil {
		return err
	}
	entry := yekbar.AuditEntry{Action: audit.Rewind, Consumer: w.consumer.Name, By: by, Detail: detail}
	if err := w.store.Record(ctx, entry); err != nil {
		return err
	}

	if err := w.forgetGap(ctx, w.consumer.Name); err != nil {
		return err
	}
	if err := w.options.Broker.Rewind(ctx, targets(moves)); err != nil {
		return err
	}

	// The takeover follows only the partitions that have moved. A partition that stays in place
	// may have been set back by mistake, and workers must still refuse that.
	moved := maps.Clone(moves)
	maps.DeleteFunc(moved, func(_ string, m Move) bool { return m.From == m.To })
	return w.moveTakeoverBack(ctx, targets(moved))
}
