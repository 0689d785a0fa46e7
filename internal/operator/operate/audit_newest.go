package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// newestEntries returns, by ID, the newest entry of each message for which decides returns true.
// names has the consumer's present and former names. Of an entry, decides and the caller may use
// only ID, Action, Batch, and whether Detail is nil.
func (o *Operator) newestEntries(ctx context.Context, names, ids []string, decides func(*yekbar.AuditEntry) bool) (map[string]*yekbar.AuditEntry, error) {
	newest := map[string]*yekbar.AuditEntry{}
	take := func(e *yekbar.AuditEntry) {
		known := newest[e.MessageID]
		if decides(e) && (known == nil || e.ID > known.ID) {
			newest[e.MessageID] = e
		}
	}

	for _, name := range names {
		for part := range slices.Chunk(ids, perTransaction) {
			if err := o.store.Trail().Entries(ctx, name, part, take); err != nil {
				return nil, err
			}
		}
	}
	return newest, nil
}
