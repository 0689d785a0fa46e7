package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// newestEntries returns, by ID, the newest entry of each message for which decides returns true.
// names has the consumer's present and former names. Of an entry, decides and the caller may use
// only ID, Action, Batch, and whether Detail is nil.
func (o *Operator) newestEntries(ctx context.Context, names, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]*yekbar.AuditEntry, error) {
	newest := map[string]*yekbar.AuditEntry{}
	take := func(e *yekbar.AuditEntry) bool {
		if !decides(e) {
			return false
		}
		if known := newest[e.MessageID]; known == nil || e.ID > known.ID {
			newest[e.MessageID] = e
		}
		return true
	}

	reader := trail.BatchReaderFor(o.can.Links, o.store)
	for _, name := range names {
		if reader == nil {
			if err := o.searchAudit(ctx, name, ids, take); err != nil {
				return nil, err
			}
			continue
		}

		for part := range slices.Chunk(ids, perTransaction) {
			if err := reader.Entries(ctx, name, part, func(e *yekbar.AuditEntry) { take(e) }); err != nil {
				return nil, err
			}
		}
	}
	return newest, nil
}

// searchAudit is for a store without a BatchReader. It reads the entries of a name from the newest
// on, until take has accepted one of each message.
func (o *Operator) searchAudit(ctx context.Context, name string, ids []string, take func(*yekbar.AuditEntry) bool) error {
	f := yekbar.AuditFilter{Consumer: name}
	if len(ids) == 1 {
		f.MessageID = ids[0]
	}

	missing := setOf(ids)
	for e, err := range o.store.Audit(ctx, f) {
		if err != nil || len(missing) == 0 {
			return err
		}
		if e.Consumer == name && missing[e.MessageID] && take(e) {
			delete(missing, e.MessageID)
		}
	}
	return nil
}
