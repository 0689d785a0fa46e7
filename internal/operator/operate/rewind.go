package operate

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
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

	chosen bool // a person has named positions
}

// Rewound is the result of a rewind.
type Rewound struct {
	Change
	DryRun     bool            `json:"dry_run"`
	Partitions map[string]Move `json:"partitions"` // only those that move
	// InPlace is set if a partition keeps its position, but forgets the acknowledgements after it.
	InPlace bool `json:"in_place,omitempty"`
	// Forward is set if the partitions return to the saved positions from before a takeover.
	Forward bool `json:"-"`
	// Missing has the messages that the broker can't deliver again.
	Missing []Loss `json:"missing,omitempty"`
	// HasEffects is set if the database has effects, which also need a step after a
	// restore; see PlanRestored.
	HasEffects bool `json:"-"`
}

func (r *Rewound) idle() bool { return len(r.Partitions) == 0 && !r.InPlace }

// A Move is the rewind of one partition.
type Move struct {
	From string `json:"from"` // where the subscription was: everything before it is acknowledged
	To   string `json:"to"`
}

// targets returns the position to which each partition goes.
func targets(moves map[string]Move) map[string]string {
	to := map[string]string{}
	for partition, m := range moves {
		to[partition] = m.To
	}
	return to
}

// PlanRewind has the broker deliver acknowledged messages again. Their claims keep
// them from being applied a second time. So it refuses to go back to messages that
// may have no claims.
func (o *Operator) PlanRewind(ctx context.Context, consumer string, w RewindOptions) (*Plan[Rewound], error) {
	all, err := o.store.Consumers(ctx)
	if err != nil {
		return nil, err
	}
	c, err := named("consumer", consumer, all)
	if err != nil {
		return nil, err
	}
	if c.Subscription != "" && w.Subscription != "" && c.Subscription != w.Subscription {
		return nil, Refused("consumer %q reads %q, but --broker is %q: a rewind would bring messages that are not for this consumer", consumer, c.Subscription, w.Subscription)
	}
	saved, err := o.savedPositions(ctx, consumer)
	if err != nil {
		return nil, err
	}
	to := w.To
	w.chosen = len(to) > 0
	if !w.chosen {
		record, err := o.readTakeover(ctx, consumer)
		if err != nil {
			return nil, err
		}
		switch wentBack, err := record.WentBack(ctx, w.Broker); {
		case err != nil:
			return nil, err
		case wentBack:
			return o.planReturn(ctx, c, record, saved, w)
		}
		to = saved
	}
	if len(to) == 0 {
		return nil, NotFound("the database has no position of consumer %q: none of its workers has acknowledged a message. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead of rewinding. Otherwise use --to PARTITION=POSITION, with a position before everything that was lost", consumer)
	}
	p, err := o.planRewind(ctx, c, all, saved, to, w)
	if err != nil {
		return nil, err
	}
	return p, o.nameMissing(ctx, p, saved, w)
}

// savedPositions returns how far the workers of a consumer have acknowledged.
func (o *Operator) savedPositions(ctx context.Context, consumer string) (map[string]string, error) {
	if s := o.can.Positions; s != nil {
		return s.Positions(ctx, consumer)
	}
	return nil, nil
}

const appliesAgain = "Messages without a claim will be applied, even if they were applied before."

// planRewind is PlanRewind when the target is known.
func (o *Operator) planRewind(ctx context.Context, c yekbar.ConsumerStatus, all []yekbar.ConsumerStatus, saved, to map[string]string, w RewindOptions) (_ *Plan[Rewound], err error) {
	r := Rewound{Change: Change{Action: audit.Rewind, Consumer: c.Name}, HasEffects: slices.ContainsFunc(all, IsEffect)}
	if r.Partitions, err = w.compare(ctx, to); err != nil {
		return nil, err
	}
	inPlace, err := w.inPlace(ctx, to, r.Partitions)
	if err != nil {
		return nil, err
	}
	r.InPlace = len(inPlace) > 0
	r.Outcome = appliesAgain
	if !w.ApplyAgain {
		r.Outcome = "Messages that have a claim are duplicates, and are not applied again."
		if err := o.checkTakeover(ctx, &r, saved, w); err != nil {
			return nil, err
		}
		if err := o.checkClaims(ctx, c, all, saved, targets(r.Partitions)); err != nil {
			return nil, err
		}
	}
	return &Plan[Rewound]{
		result: r,
		preview: func(ctx context.Context, r *Rewound) error {
			r.DryRun = true
			if r.idle() || w.WorkersStopped {
				return nil
			}
			now, err := o.Now(ctx)
			if err == nil && now.Sub(c.SeenAt) < signWait {
				r.warn("a worker gave a sign of life %s ago: without --dry-run, the command refuses if it still runs", words.Age(now, c.SeenAt))
			}
			return err
		},
		apply: func(ctx context.Context, r *Rewound, by yekbar.Actor) (err error) {
			if r.idle() {
				return nil
			}
			if err := o.checkStopped(ctx, c, w); err != nil {
				return err
			}
			// Somebody else may have rewound further since, and going forward would skip messages.
			if r.Partitions, err = w.compare(ctx, to); err != nil {
				return err
			}
			moves, err := w.inPlace(ctx, to, r.Partitions)
			r.InPlace = len(moves) > 0
			if err != nil || r.idle() {
				return err
			}
			maps.Copy(moves, r.Partitions)
			return o.move(ctx, c.Name, moves, w, by)
		},
	}, nil
}

// move writes the audit log, and sets the broker's positions.
func (o *Operator) move(ctx context.Context, consumer string, moves map[string]Move, w RewindOptions, by yekbar.Actor) error {
	detail, err := json.Marshal(moves)
	if err != nil {
		return err
	}
	if err := o.store.Record(ctx, yekbar.AuditEntry{Action: audit.Rewind, Consumer: consumer, By: by, Detail: detail}); err != nil {
		return err
	}
	if err := o.forgetGap(ctx, consumer); err != nil {
		return err
	}
	if err := w.Broker.Rewind(ctx, targets(moves)); err != nil {
		return err
	}

	// A partition that stays in place may have been set back by mistake, which workers refuse.
	chosen := maps.Clone(moves)
	maps.DeleteFunc(chosen, func(_ string, m Move) bool { return m.From == m.To })
	return o.moveTakeoverBack(ctx, consumer, targets(chosen))
}

// compare returns the partitions for which the given positions are before the
// broker's.
func (w *RewindOptions) compare(ctx context.Context, to map[string]string) (map[string]Move, error) {
	now, err := w.Broker.Positions(ctx)
	if err != nil {
		return nil, err
	}
	knowsAny := slices.ContainsFunc(sortedKeys(to), func(partition string) bool { return now[partition] != "" })

	back := map[string]Move{}
	for partition, position := range to {
		from, ok := now[partition]
		if len(now) == 0 {
			return nil, Refused("the broker has no partition with a position. If the offsets of a Kafka group have expired, start a worker: it goes on from the positions in the database")
		}
		if !ok && knowsAny && !w.chosen {
			continue // the database also keeps the positions of topics that the consumer no longer reads
		}
		if !ok {
			return nil, Refused("the broker has no partition %q; it has: %s", partition, words.Quoted(sortedKeys(now)))
		}
		switch ahead, err := isAhead(position, from); {
		case err != nil:
			return nil, err
		case ahead && len(w.To) > 0:
			return nil, Refused("--to %s=%s is ahead of the broker's position %s: that would skip messages for good", partition, position, from)
		case !ahead && from != position:
			back[partition] = Move{from, position}
		}
	}
	return back, nil
}

// inPlace returns the partitions that don't go back, but need a rewind all the same. A position
// stays at the first unacknowledged message, and later ones may be acknowledged and lost.
func (w *RewindOptions) inPlace(ctx context.Context, to map[string]string, back map[string]Move) (map[string]Move, error) {
	moves := map[string]Move{}
	p, err := rewindable(ctx, w.Broker)
	d, ok := p.(drainer)
	if !ok {
		return moves, err
	}
	if drained, err := d.Drained(ctx); err != nil || drained {
		return moves, err
	}
	now, err := p.Positions(ctx)
	for partition := range to {
		_, numeric := parsePosition(now[partition]) // other entries only say for which log a position is
		if _, goesBack := back[partition]; numeric && !goesBack {
			moves[partition] = Move{now[partition], now[partition]}
		}
	}
	return moves, err
}

// isAhead reports whether position a is after position b. It compares numbers,
// and numbers with - between them. Only the broker can compare other positions;
// for them it returns false.
func isAhead(a, b string) (bool, error) {
	if a == b {
		return false, nil
	}
	n, okA := parsePosition(a)
	m, okB := parsePosition(b)
	switch {
	case okB && (!okA || len(n) != len(m)):
		return false, Refused("%q is not a position: this broker's positions look like %s", a, b)
	case okB:
		return slices.Compare(n, m) > 0, nil
	}
	return false, nil
}

func parsePosition(position string) ([]uint64, bool) {
	var all []uint64
	for part := range strings.SplitSeq(position, "-") {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			return nil, false
		}
		all = append(all, n)
	}
	return all, true
}
