package operate

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

const (
	// watermarkInterval is how often Prune moves the watermark while it goes on.
	watermarkInterval = 30 * time.Second
	// shortRetention is a retention that is probably a mistake: brokers deliver
	// messages again after a longer time.
	shortRetention = time.Hour
	// importGrace is how long after an import the watermark is not moved by
	// hand. Imported claims are as old as their messages. They would be deleted
	// at once, while the broker may still deliver again what the old consumer
	// has handled.
	importGrace = 7 * 24 * time.Hour
)

// PruneOptions say how a consumer is pruned by hand.
type PruneOptions struct {
	Retention time.Duration // move the watermark to this long ago; 0: don't move it
	For       time.Duration // how long to keep pruning; 0: go through the claims once
	Batch     int           // claims in one transaction
	Rest      time.Duration // pause between two transactions
	DryRun    bool          // count the claims instead of deleting them
}

type pruneJSON struct {
	changedJSON
	Deleted   int        `json:"deleted"`
	Watermark *time.Time `json:"watermark"`
}

type pruneTrialJSON struct {
	changedJSON
	DryRun      bool       `json:"dry_run"`
	WouldDelete int64      `json:"would_delete"`
	Before      *time.Time `json:"before"`
	// AtOnce is how many of them are before the watermark already. A run without
	// --for deletes no more than these.
	AtOnce int64 `json:"would_delete_at_once"`
}

// Prune deletes the claims of messages that were applied before the watermark.
func (o *Operator) Prune(ctx context.Context, consumer string, p PruneOptions, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s, err := find[yekbar.RetentionStore](o, "can't prune claims")
	if err != nil {
		return err
	}
	c, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	if p.Retention, err = o.checkRetention(ctx, consumer, p.Retention); err != nil {
		return err
	}
	if p.DryRun {
		return o.pruneTrial(ctx, c, p, by)
	}
	if err := o.Record(ctx, yekbar.AuditEntry{Action: "prune", Consumer: consumer, By: by}); err != nil {
		return err
	}
	r := pruneJSON{changedJSON: changedJSON{Action: "prune", Consumer: consumer, By: by.Name, Reason: by.Reason}, Watermark: timeJSON(c.Watermark)}
	if err := o.pruneFor(ctx, s, consumer, p, &r); err != nil {
		return fmt.Errorf("%s deleted, then: %w", words.Plural(r.Deleted, "claim", "claims"), err)
	}
	switch {
	case r.Deleted > 0:
	case r.Watermark == nil:
		r.Warnings = append(r.Warnings, "the consumer has no watermark yet. With --retention it gets one, but not before one retention has passed since the consumer was first seen. The watermark moves only from call to call: call the command again, or use --for")
	default:
		r.Warnings = append(r.Warnings, "no claim is older than the watermark, or the watermark is younger than a minute, or another process prunes this consumer right now")
	}
	if o.JSON {
		return o.printJSON(r)
	}
	for _, w := range r.Warnings {
		if err := o.warn("%s", w); err != nil {
			return err
		}
	}
	watermark := "there is no watermark yet"
	if r.Watermark != nil {
		watermark = "the watermark is " + words.Time(*r.Watermark)
	}
	return o.say("%s: %s deleted; %s", words.ShellQuote(consumer), words.Plural(r.Deleted, "claim", "claims"), watermark)
}

// checkRetention warns of a short retention. Soon after an import it returns 0, so
// that the watermark stays.
func (o *Operator) checkRetention(ctx context.Context, consumer string, retention time.Duration) (time.Duration, error) {
	if retention == 0 {
		return 0, nil
	}
	s, err := o.store()
	if err != nil {
		return 0, err
	}
	now, err := o.Now(ctx)
	if err != nil {
		return 0, err
	}
	for e, err := range s.Audit(ctx, yekbar.AuditFilter{Consumer: consumer}) { // newest first
		if err != nil {
			return 0, err
		}
		if now.Sub(e.At) > importGrace {
			break
		}
		if e.Action == "import" {
			return 0, o.warn("--retention does nothing until %s: claims were imported on %s, and the broker may still deliver their messages again",
				e.At.Add(importGrace).UTC().Format(time.DateOnly), e.At.UTC().Format(time.DateOnly))
		}
	}
	if retention < shortRetention {
		return retention, o.warn("--retention is only %v (m means minutes; a month is 30d): if the broker delivers an older message again, it is set aside as dead, and not recognised as a duplicate", retention)
	}
	return retention, nil
}

// pruneTrial prints what Prune would delete.
func (o *Operator) pruneTrial(ctx context.Context, c yekbar.ConsumerStatus, p PruneOptions, by yekbar.Actor) error {
	before := c.Watermark
	if p.Retention > 0 {
		now, err := o.Now(ctx)
		if err != nil {
			return err
		}
		if to := now.Add(-p.Retention); to.After(before) {
			before = to
		}
	}
	n, err := o.CountApplied(ctx, c.Name, before)
	if err != nil {
		return err
	}
	atOnce := n
	if before.After(c.Watermark) {
		if atOnce, err = o.CountApplied(ctx, c.Name, c.Watermark); err != nil {
			return err
		}
	}
	if o.JSON {
		return o.printJSON(pruneTrialJSON{changedJSON{Action: "prune", Consumer: c.Name, By: by.Name, Reason: by.Reason}, true, n, timeJSON(before), atOnce})
	}
	if before.IsZero() {
		return o.say("%s: nothing would be deleted: the consumer has no watermark yet, and --retention sets one", words.ShellQuote(c.Name))
	}
	err = o.say("%s: %s from before %s would be deleted, once the watermark has reached that time", words.ShellQuote(c.Name), words.Plural(n, "claim", "claims"), words.Time(before))
	if err != nil || atOnce == n {
		return err
	}
	return o.say("a run without --for would delete %d of them: the watermark moves only from call to call", atOnce)
}

// pruneFor moves the watermark and deletes claims, again and again until p.For is
// over.
func (o *Operator) pruneFor(ctx context.Context, s yekbar.RetentionStore, consumer string, p PruneOptions, r *pruneJSON) error {
	end := time.Now().Add(p.For)
	for {
		if p.Retention > 0 {
			w, err := s.Watermark(ctx, consumer, p.Retention)
			if err != nil {
				return err
			}
			r.Watermark = timeJSON(w.Watermark)
		}
		if err := pruneOnce(ctx, s, consumer, p, r); err != nil {
			return err
		}
		if !time.Now().Before(end) {
			return nil
		}
		select {
		case <-time.After(min(watermarkInterval, time.Until(end))):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pruneOnce goes through all claims once.
func pruneOnce(ctx context.Context, s yekbar.RetentionStore, consumer string, p PruneOptions, r *pruneJSON) error {
	for {
		n, more, err := s.Prune(ctx, consumer, p.Batch)
		r.Deleted += n
		if err != nil || !more {
			return err
		}
		select {
		case <-time.After(p.Rest):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
