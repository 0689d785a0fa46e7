package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// This file finds out, by reading alone, what the stores' Restore would refuse.

const noCopy = "the audit log has no discarded message with this ID"

// restoreTrial prints what restoreEach would do.
func (o *Operator) restoreTrial(how restoration, ids []string, r *changesJSON) error {
	refusals, err := how.refusals(ids)
	if err != nil {
		return err
	}
	var messages []chosen
	for _, id := range ids {
		if why := refusals[id]; why != "" {
			r.NotDone = append(r.NotDone, notDoneJSON{id, fmt.Sprintf("message %q of %s can't be restored: %s", id, how.of, why)})
		} else {
			messages = append(messages, chosen{id: id, reason: "discarded"})
		}
	}
	return errors.Join(o.dryRunText(r, messages), r.result(nil))
}

func (o *Operator) restoreRefusals(ctx context.Context, consumer string, ids []string) (map[string]string, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	var names []string // the audit log keeps former names
	if o.FormerNames != nil {
		if names, err = o.FormerNames(ctx, consumer); err != nil {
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
		switch c, err := s.Claim(ctx, consumer, id); {
		case errors.Is(err, yekbar.ErrNoClaim):
		case err != nil:
			return nil, err
		case c.State == yekbar.StateApplied:
			refusals[id] = "a message with this ID was applied"
		}
		for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: id, Limit: 1}) {
			if err != nil {
				return nil, err
			}
			refusals[id] = "it is " + string(h.State)
		}
	}
	return refusals, nil
}

func (o *Operator) outboxRestoreRefusals(ctx context.Context, ids []string) (map[string]string, error) {
	return o.withoutCopy(ctx, ids, func(e *yekbar.AuditEntry) bool { return e.Action == "outbox-discard" || e.Action == "outbox-restore" })
}

// withoutCopy returns a refusal for each message whose newest deciding entry in the
// audit log has no copy of it.
func (o *Operator) withoutCopy(ctx context.Context, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]string, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	refusals, open := map[string]string{}, map[string]bool{}
	for _, id := range ids {
		refusals[id], open[id] = noCopy, true
	}
	for e, err := range s.Audit(ctx, yekbar.AuditFilter{}) { // newest first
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
