package destinations

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// The entries have these message IDs, so that one look at an index finds them.
// The newest entry of records is the one that counts.
const (
	records  = "destinations"
	refusals = "refused relay"
)

// recentRefusals is how many refusals are searched for an equal one.
const recentRefusals = 50

// Admit decides about a relay, and stores what is new. If nothing is new, it
// takes one read.
func Admit(ctx context.Context, store storage.Backend, relay Relay) (Decision, error) {
	for {
		recorded, newest, err := Read(ctx, store)
		if err != nil {
			return Decision{}, err
		}

		d := judge(recorded, relay)
		if d.Verdict == Refused {
			d.Refusal, err = storeRefusal(ctx, store, d)
			return d, err
		}
		if d.Verdict != Admitted || bytes.Equal(d.next.text(), recorded.text()) {
			return d, nil
		}

		// If another relay or a person was faster, their record decides.
		by := yekbar.Actor{Name: "yekbar", Reason: "a relay of " + relay.Program + " has noted its routes"}
		written, err := store.RecordAfter(ctx, entry(audit.OutboxRoutes, records, d.next, by), newest)
		if written || err != nil {
			return d, err
		}
	}
}

// storeRefusal returns the number of a refusal. A process that is restarted again and again gets
// the same number, and adds no entries.
func storeRefusal(ctx context.Context, store storage.Backend, d Decision) (int64, error) {
	refusal := entry(audit.OutboxRefusal, refusals, d.next, yekbar.Actor{Name: "yekbar", Reason: d.Why})
	for {
		var newest int64
		for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: audit.Everyone, MessageID: refusals, Limit: recentRefusals}) {
			if err != nil {
				return 0, err
			}
			if bytes.Equal(e.Detail, refusal.Detail) {
				return e.ID, nil
			}
			newest = max(newest, e.ID)
		}
		if _, err := store.RecordAfter(ctx, refusal, newest); err != nil {
			return 0, err
		}
	}
}

// Read returns the record, and the ID of its entry. That is 0 if no relay has run.
func Read(ctx context.Context, store storage.Backend) (r Record, id int64, err error) {
	e, r, err := first(ctx, store, yekbar.AuditFilter{MessageID: records})
	if e == nil {
		return r, 0, err
	}
	return r, e.ID, err
}

// FindRefusal returns the entry of a refusal, or nil, and the record that its relay needs.
func FindRefusal(ctx context.Context, store storage.Backend, number int64) (*yekbar.AuditEntry, Record, error) {
	e, r, err := first(ctx, store, yekbar.AuditFilter{MessageID: refusals, After: number + 1})
	if e == nil || e.ID != number {
		return nil, Record{}, err
	}
	return e, r, err
}

// Move replaces the record by that of a refusal.
func Move(ctx context.Context, store storage.Backend, to Record, by yekbar.Actor) error {
	for {
		_, newest, err := Read(ctx, store)
		if err != nil {
			return err
		}
		written, err := store.RecordAfter(ctx, entry(audit.OutboxMove, records, to, by), newest)
		if written || err != nil {
			return err
		}
	}
}

// first returns the newest entry that passes a filter, or nil, and its record.
func first(ctx context.Context, store storage.Backend, f yekbar.AuditFilter) (*yekbar.AuditEntry, Record, error) {
	f.Consumer = audit.Everyone
	f.Limit = 1
	for e, err := range store.Audit(ctx, f) {
		var r Record
		if err != nil {
			return nil, r, err
		}
		if err := json.Unmarshal(e.Detail, &r); err != nil {
			return nil, r, fmt.Errorf("entry %d of the audit log, which has the destinations of the outbox, is damaged; delete it: %w", e.ID, err)
		}
		return e, r, nil
	}
	return nil, Record{}, nil
}

func entry(action, subject string, r Record, by yekbar.Actor) yekbar.AuditEntry {
	return yekbar.AuditEntry{Action: action, Consumer: audit.Everyone, MessageID: subject, By: by, Detail: r.text()}
}

func (r Record) text() []byte {
	text, _ := json.Marshal(r) // none of its fields can fail
	return text
}
