package operate

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/dbadmin"
)

// This file finds out, by reading alone, what the stores' Restore would refuse.

func (o *Operator) restoreRefusals(ctx context.Context, consumer string, ids []string) (_ map[string]string, err error) {
	var names []string // the audit log keeps former names
	if db, ok := dbadmin.Of(o.whole); ok {
		if names, err = db.FormerNames(ctx, consumer); err != nil {
			return nil, err
		}
	}
	names = append(names, consumer)
	refusals, err := o.withoutCopy(ctx, ids, func(e *yekbar.AuditEntry) bool {
		return slices.Contains(names, e.Consumer) && (e.Action == "discard" || e.Action == "forget" && e.Detail != nil)
	})
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		switch c, err := o.store.Claim(ctx, consumer, id); {
		case errors.Is(err, yekbar.ErrNoClaim):
		case err != nil:
			return nil, err
		case c.State == yekbar.StateApplied:
			refusals[id] = "a message with this ID was applied"
		}
		if h, err := o.findHeld(ctx, consumer, id); err != nil {
			return nil, err
		} else if h != nil {
			refusals[id] = "it is " + string(h.State)
		}
	}
	return refusals, nil
}

// withoutCopy returns a refusal for each message whose newest deciding entry in the
// audit log has no copy of it.
func (o *Operator) withoutCopy(ctx context.Context, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]string, error) {
	refusals, open := map[string]string{}, map[string]bool{}
	for _, id := range ids {
		refusals[id], open[id] = "the audit log has no discarded message with this ID", true
	}
	for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{}) { // newest first
		if err != nil || len(open) == 0 {
			return refusals, err
		}
		if open[e.MessageID] && decides(e) {
			if delete(open, e.MessageID); e.Detail != nil {
				delete(refusals, e.MessageID)
			}
		}
	}
	return refusals, nil
}
