package operate

import (
	"cmp"
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// This file finds out, by reading alone, what the stores' Restore would refuse.

// auditNames returns a consumer's name and its former ones, which the audit log keeps.
func (o *Operator) auditNames(ctx context.Context, consumer string) (names []string, err error) {
	if db, ok := dbadmin.Of(storage.SQLOf(o.store)); ok {
		names, err = db.FormerNames(ctx, consumer)
		return append(names, consumer), err
	}

	all, err := o.store.Trail().Consumers(ctx)
	for _, c := range all {
		if c.Name == consumer {
			names = slices.Clone(c.FormerNames)
		}
	}
	return append(names, consumer), err
}

func (o *Operator) restoreRefusals(ctx context.Context, consumer string, ids []string) (map[string]string, error) {
	names, err := o.auditNames(ctx, consumer)
	if err != nil {
		return nil, err
	}
	refusals, err := o.withoutCopy(ctx, names, ids, func(e *yekbar.AuditEntry) bool { return audit.Of(e.Action).Discards(e.Detail) })
	if err != nil {
		return nil, err
	}
	return refusals, o.refuseByClaims(ctx, consumer, ids, refusals)
}

// refuseByClaims adds a refusal for each message that is held or applied, and for each timer
// without a claim.
func (o *Operator) refuseByClaims(ctx context.Context, consumer string, ids []string, refusals map[string]string) error {
	areTimers, err := o.hasTimers(ctx, consumer)
	if err != nil {
		return err
	}

	keys := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !lookup.CanBeKey(id) })
	for part := range slices.Chunk(keys, perTransaction) {
		records, err := o.store.Trail().Records(ctx, consumer, part)
		if err != nil {
			return err
		}

		for _, id := range part {
			if areTimers && records[id].State == "" {
				refusals[id] = cmp.Or(refusals[id], refuse.CancelledTimer)
			}
		}
		for id, record := range records {
			var held *yekbar.HeldMessage
			if record.HeldAs != "" {
				held = &yekbar.HeldMessage{State: record.State}
			}
			if why := refuse.Restore(record.State, held); why != "" {
				refusals[id] = why
			}
		}
	}
	return nil
}

// withoutCopy returns a refusal for each message of which the audit log has no copy. Of a
// message's entries, only the newest one counts for which decides returns true. names has the
// consumer's present and former names.
func (o *Operator) withoutCopy(ctx context.Context, names, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]string, error) {
	newest, err := o.newestEntries(ctx, names, ids, decides)
	if err != nil {
		return nil, err
	}

	refusals := map[string]string{}
	for _, id := range ids {
		if e := newest[id]; e == nil || e.Detail == nil {
			refusals[id] = noCopy
		}
	}
	return refusals, nil
}

const noCopy = "the audit log has no discarded message with this ID, or its copy was erased or has expired"
