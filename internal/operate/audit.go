package operate

import (
	"context"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

type auditJSON struct {
	Entries []auditEntryJSON `json:"entries"`
	Next    int64            `json:"next_after,omitempty"`
}

type auditEntryJSON struct {
	ID        int64      `json:"id"`
	At        *time.Time `json:"at"`
	By        string     `json:"by"`
	Reason    string     `json:"reason"`
	Action    string     `json:"action"`
	Consumer  string     `json:"consumer"`
	MessageID string     `json:"message_id"`
	Detail    *bytesJSON `json:"detail"`
}

// Audit lists the changes that people made by hand, newest first.
func (o *Operator) Audit(ctx context.Context, f ListFilter) error {
	s, err := o.store()
	if err != nil {
		return err
	}
	var entries []*yekbar.AuditEntry
	for e, err := range s.Audit(ctx, yekbar.AuditFilter{Consumer: f.Consumer, After: f.After, Limit: f.Limit + 1}) {
		if err != nil {
			return err
		}
		entries = append(entries, e)
	}
	if len(entries) == 0 && f.Consumer != "" {
		// The log keeps entries of consumers that no longer exist. So an
		// unknown name is an error only if it has no entries.
		if _, err := o.Known(ctx, f.Consumer); err != nil {
			return err
		}
	}
	var next int64
	if len(entries) > f.Limit {
		entries = entries[:f.Limit]
		next = entries[f.Limit-1].ID
	}
	if o.JSON {
		list := auditJSON{Entries: []auditEntryJSON{}, Next: next}
		for _, e := range entries {
			list.Entries = append(list.Entries, auditEntryJSON{e.ID, timeJSON(e.At), e.By.Name, e.By.Reason, e.Action, e.Consumer, e.MessageID, newBytesJSON(e.Detail)})
		}
		return o.printJSON(list)
	}
	return o.auditText(f, entries, next)
}

func (o *Operator) auditText(f ListFilter, entries []*yekbar.AuditEntry, next int64) error {
	if len(entries) == 0 {
		return o.say("the audit log has no entries")
	}
	for _, e := range entries {
		what := e.Action
		if e.Consumer != "" { // entries about the outbox have no consumer
			what += " " + words.ShellQuote(e.Consumer)
		}
		if e.MessageID != "" {
			what += " " + words.ShellQuote(e.MessageID)
		}
		if err := o.say("%s  %s", words.Time(e.At), what); err != nil {
			return err
		}
		if err := o.say("    %s", Wrap(e.By.Name+": "+e.By.Reason, 4)); err != nil {
			return err
		}
		if n := len(e.Detail); n > 0 {
			if err := o.say("    detail: %s; --json prints it", words.Plural(n, "byte", "bytes")); err != nil {
				return err
			}
		}
	}
	if next == 0 {
		return nil
	}
	parts := []string{"audit"}
	if f.Consumer != "" {
		parts = append(parts, f.Consumer)
	}
	return o.say("\nnext: %s", o.command(append(parts, "--limit", strconv.Itoa(f.Limit), "--after", strconv.FormatInt(next, 10))...))
}
