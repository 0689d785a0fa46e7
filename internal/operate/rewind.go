package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/words"
)

// RewindOptions say which broker is rewound, and to where.
type RewindOptions struct {
	Broker broker.Positioner
	// Subscription is the one that Broker reads; "": unknown.
	Subscription string
	// To has the position of each partition. Empty: the positions that the
	// workers have saved in the database.
	To     map[string]string
	DryRun bool
	// WorkersStopped skips the check that no worker runs.
	WorkersStopped bool
	// ApplyAgain also rewinds if claims are missing. Messages that were applied
	// can then be applied a second time.
	ApplyAgain bool
}

type rewindJSON struct {
	changedJSON
	DryRun     bool                        `json:"dry_run"`
	Partitions map[string]rewoundPartition `json:"partitions"`
}

type rewoundPartition struct {
	From string `json:"from"` // where the subscription was: everything before it is acknowledged
	To   string `json:"to"`
}

// Rewind has the broker deliver acknowledged messages again. Their claims keep
// them from being applied a second time. So Rewind refuses to go back to
// messages that may have no claims.
func (o *Operator) Rewind(ctx context.Context, consumer string, w RewindOptions, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	c, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	if c.Subscription != "" && w.Subscription != "" && c.Subscription != w.Subscription {
		return &UsageError{fmt.Sprintf("consumer %q reads %q, but --broker is %q: a rewind would bring messages that are not for this consumer", consumer, c.Subscription, w.Subscription)}
	}
	saved, err := o.savedPositions(ctx, consumer)
	if err != nil {
		return err
	}
	to := maps.Clone(w.To)
	if len(to) == 0 {
		to = maps.Clone(saved)
	}
	if len(to) == 0 {
		return notFound("the database has no position of consumer %q: none of its workers has acknowledged a message. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead of rewinding. Otherwise use --to PARTITION=POSITION, with a position before everything that was lost", consumer)
	}
	r := rewindJSON{changedJSON: changedJSON{Action: "rewind", Consumer: consumer, By: by.Name, Reason: by.Reason}, DryRun: w.DryRun}
	if r.Partitions, err = w.compare(ctx, to); err != nil {
		return err
	}
	maps.DeleteFunc(to, func(partition, _ string) bool { _, back := r.Partitions[partition]; return !back })
	if len(to) > 0 && !w.ApplyAgain {
		if err := o.checkClaims(ctx, c, saved, to); err != nil {
			return err
		}
	}
	if len(to) > 0 && w.DryRun && !w.WorkersStopped {
		now, err := o.Now(ctx)
		if err != nil {
			return err
		}
		if now.Sub(c.SeenAt) < signWait {
			r.Warnings = append(r.Warnings, fmt.Sprintf("a worker gave a sign of life %s ago: without --dry-run, the command refuses if it still runs", words.Age(now, c.SeenAt)))
		}
	}
	if len(to) > 0 && !w.DryRun {
		if !w.WorkersStopped {
			if err := o.checkStopped(ctx, c); err != nil {
				return err
			}
		}
		detail, err := json.Marshal(r.Partitions)
		if err != nil {
			return err
		}
		if err := o.Record(ctx, yekbar.AuditEntry{Action: "rewind", Consumer: consumer, By: by, Detail: detail}); err != nil {
			return err
		}
		if err := w.Broker.Rewind(ctx, to); err != nil {
			return err
		}
	}
	return errors.Join(o.rewindText(r, w.ApplyAgain), o.noteEffects(ctx, r))
}

// noteEffects reminds of the effects, which also need a command after a restore.
func (o *Operator) noteEffects(ctx context.Context, r rewindJSON) error {
	if len(r.Partitions) == 0 || r.DryRun {
		return nil
	}
	effects, err := o.effects(ctx, "")
	if err != nil || len(effects) == 0 {
		return err
	}
	return o.note("The database may not know of all calls of its effects. Before their workers start, read: yekbar effects restored --help")
}

// savedPositions returns how far the consumer has acknowledged, as its workers have
// saved it in the database.
func (o *Operator) savedPositions(ctx context.Context, consumer string) (map[string]string, error) {
	s, ok := yekbar.Find[yekbar.PositionStore](o.Store)
	if !ok {
		return nil, nil
	}
	return s.Positions(ctx, consumer)
}

// compare returns the partitions for which the given positions are before the
// broker's.
func (w *RewindOptions) compare(ctx context.Context, to map[string]string) (map[string]rewoundPartition, error) {
	now, err := w.Broker.Positions(ctx)
	if err != nil {
		return nil, err
	}
	back := map[string]rewoundPartition{}
	for partition, position := range to {
		from, ok := now[partition]
		if !ok {
			return nil, &UsageError{fmt.Sprintf("the broker has no partition %q; it has: %s", partition, words.Quoted(sortedKeys(now)))}
		}
		switch ahead, err := isAhead(position, from); {
		case err != nil:
			return nil, err
		case ahead && len(w.To) > 0:
			return nil, &UsageError{fmt.Sprintf("--to %s=%s is ahead of the broker's position %s: that would skip messages for good", partition, position, from)}
		case !ahead && from != position:
			back[partition] = rewoundPartition{from, position}
		}
	}
	return back, nil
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
		return false, &UsageError{fmt.Sprintf("%q is not a position: this broker's positions look like %s", a, b)}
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

func (o *Operator) rewindText(r rewindJSON, applyAgain bool) error {
	if o.JSON {
		return o.printJSON(r)
	}
	if len(r.Partitions) == 0 {
		return o.say("%s: nothing to do; the broker is already at this position, or before it", words.ShellQuote(r.Consumer))
	}
	for _, w := range r.Warnings {
		if err := o.warn("%s", w); err != nil {
			return err
		}
	}
	done := "rewound"
	if r.DryRun {
		done = "would be rewound"
	}
	for _, p := range sortedKeys(r.Partitions) {
		if err := o.say("%s: %s %s from %s to %s", words.ShellQuote(r.Consumer), words.ShellQuote(p), done, words.Safe(r.Partitions[p].From), words.Safe(r.Partitions[p].To)); err != nil {
			return err
		}
	}
	switch {
	case r.DryRun:
		return nil
	case applyAgain:
		return o.say("Messages without a claim will be applied, even if they were applied before. Start the workers.")
	}
	return o.say("Messages that have a claim are duplicates, and are not applied again. Start the workers.")
}
