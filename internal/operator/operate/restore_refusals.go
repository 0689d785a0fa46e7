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

// withoutCopy returns a refusal for each message of which the audit log has no copy. Of a
// message's entries, only the newest one counts for which decides returns true. names has the
// consumer's present and former names.
func (o *Operator) withoutCopy(ctx context.Context, names, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]string, error) {
	// Each message is refused until its copy is found.
	refusals := map[string]string{}
	for _, id := range ids {
		refusals[id] = noCopy
	}

	// A message may have entries under several names. This map has the ID of its newest one.
	newest := map[string]int64{}

	// The audit log lists its newest entries first, so a search needs one entry for each message.
	search := func(f yekbar.AuditFilter, ids ...string) error {
		missing := setOf(ids)
		for entry, err := range o.store.Audit(ctx, f) {
			if err != nil || len(missing) == 0 {
				return err
			}

			id := entry.MessageID
			if !missing[id] || !decides(entry) {
				continue
			}
			delete(missing, id)

			if entry.ID <= newest[id] {
				continue
			}
			newest[id] = entry.ID
			if entry.Detail == nil {
				refusals[id] = noCopy
			} else {
				delete(refusals, id)
			}
		}
		return nil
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
