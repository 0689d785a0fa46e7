package operate

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
)

// This file finds out, by reading alone, what the stores' Restore would refuse.

// auditNames returns a consumer's name and its former ones, which the audit log keeps.
func (o *Operator) auditNames(ctx context.Context, consumer string) (names []string, err error) {
	if db, ok := dbadmin.Of(o.can.SQL); ok {
		names, err = db.FormerNames(ctx, consumer)
	}
	return append(names, consumer), err
}

func (o *Operator) restoreRefusals(ctx context.Context, consumer string, ids []string) (map[string]string, error) {
	names, err := o.auditNames(ctx, consumer)
	if err != nil {
		return nil, err
	}
	refusals, err := o.withoutCopy(ctx, names, ids, func(e *yekbar.AuditEntry) bool {
		return slices.Contains(names, e.Consumer) && audit.Of(e.Action).Discards(e.Detail)
	})
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		c, err := o.readClaim(ctx, consumer, id)
		if err != nil && !errors.Is(err, yekbar.ErrNoClaim) {
			return nil, err
		}
		h, err := o.search().Held(ctx, consumer, id)
		if err != nil {
			return nil, err
		}
		if why := refuse.Restore(c.State, h); why != "" {
			refusals[id] = why
		}
	}
	return refusals, nil
}

// fewMessages is for how many messages the audit log is asked one by one. For more, it is
// read once from its end.
const fewMessages = 50

// withoutCopy returns a refusal for each message whose newest deciding entry in the
// audit log has no copy of it. The entries are those of the consumers with these names.
func (o *Operator) withoutCopy(ctx context.Context, names, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]string, error) {
	refusals, newest := map[string]string{}, map[string]int64{}
	search := func(f yekbar.AuditFilter, ids ...string) error {
		open := map[string]bool{}
		for _, id := range ids {
			open[id] = true
		}
		for e, err := range o.store.Audit(ctx, f) { // newest first
			if err != nil || len(open) == 0 {
				return err
			}
			if !open[e.MessageID] || !decides(e) {
				continue
			}
			delete(open, e.MessageID)
			if e.ID > newest[e.MessageID] {
				newest[e.MessageID], refusals[e.MessageID] = e.ID, noCopy
				if e.Detail != nil {
					delete(refusals, e.MessageID)
				}
			}
		}
		return nil
	}
	for _, id := range ids {
		refusals[id] = noCopy
	}
	if len(ids) > fewMessages {
		return refusals, search(yekbar.AuditFilter{}, ids...)
	}
	for _, name := range names {
		for _, id := range ids {
			if err := search(yekbar.AuditFilter{Consumer: name, MessageID: id}, id); err != nil {
				return nil, err
			}
		}
	}
	return refusals, nil
}

const noCopy = "the audit log has no discarded message with this ID, or its copy was erased or has expired"
