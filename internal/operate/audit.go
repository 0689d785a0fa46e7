package operate

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// An AuditLog is a page of the changes that people made by hand.
type AuditLog struct {
	Entries []AuditEntry `json:"entries"`
	Next    int64        `json:"next_after,omitempty"` // 0: this is the last page
	Filter  ListFilter   `json:"-"`
}

// An AuditEntry is one change. Entries about the outbox have no consumer.
type AuditEntry struct {
	ID        int64  `json:"id"`
	At        Time   `json:"at"`
	By        string `json:"by"`
	Reason    string `json:"reason"`
	Action    string `json:"action"`
	Consumer  string `json:"consumer"`
	MessageID string `json:"message_id"`
	Detail    Bytes  `json:"detail"`
}

// Audit lists the changes that people made by hand, newest first.
func (o *Operator) Audit(ctx context.Context, f ListFilter) (AuditLog, error) {
	log := AuditLog{Entries: []AuditEntry{}, Filter: f}
	if err := checkPage(f.After, f.Limit); err != nil {
		return log, err
	}
	for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{Consumer: f.Consumer, After: f.After, Limit: f.Limit + 1}) {
		if err != nil {
			return log, err
		}
		log.Entries = append(log.Entries, AuditEntry{e.ID, Time{e.At}, e.By.Name, e.By.Reason, e.Action, e.Consumer, e.MessageID, e.Detail})
	}
	if len(log.Entries) == 0 {
		// The log keeps entries of consumers that no longer exist. So an
		// unknown name is an error only if it has no entries.
		return log, o.knownOrAll(ctx, f.Consumer)
	}
	log.Entries, log.Next = page(log.Entries, f.Limit, func(e AuditEntry) int64 { return e.ID })
	return log, nil
}
