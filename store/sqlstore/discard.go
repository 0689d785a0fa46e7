package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Discard implements storage.Backend. The audit log keeps a copy of the
// message for Restore.
func (s *backend) Discard(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	e := yekbar.AuditEntry{Action: audit.Discard, Consumer: consumer, MessageID: messageID, By: by}
	return s.actOnHeld(ctx, e, version, []yekbar.State{yekbar.StateParked, yekbar.StateDead}, func(t *transaction, e *yekbar.AuditEntry, h *yekbar.HeldMessage) error {
		if err := heldcopy.Keep(e, h); err != nil {
			return err
		}
		return errors.Join(t.Exec(query.Clauses("DELETE FROM "+s.sql.held, query.OfMessage), consumer, messageID), t.setState(e, yekbar.StateDead))
	})
}

// Forget implements storage.Backend. If the message is held, the audit log
// keeps a copy of it for Restore.
func (s *backend) Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	e := yekbar.AuditEntry{Action: audit.Forget, Consumer: consumer, MessageID: messageID, By: by}
	return s.act(ctx, e, func(t *transaction, e *yekbar.AuditEntry) error {
		state, err := t.lockClaim(consumer, messageID)
		if err == nil && state == "" {
			err = yekbar.ErrNoClaim
		}
		if err != nil {
			return err
		}
		h, err := t.lockHeld(consumer, messageID)
		if err == nil && h != nil {
			err = heldcopy.Keep(e, h)
		}
		if err != nil {
			return err
		}
		return t.deleteMessages(consumer, []string{messageID}, messageTables...)
	})
}

// Restore implements storage.Backend.
func (s *backend) Restore(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	e := yekbar.AuditEntry{Action: audit.Restore, Consumer: consumer, MessageID: messageID, By: by}
	return s.act(ctx, e, func(t *transaction, e *yekbar.AuditEntry) error {
		state, err := t.lockClaim(consumer, messageID)
		if err != nil {
			return err
		}
		held, err := t.lockHeld(consumer, messageID)
		if err != nil {
			return err
		}
		if why := refuse.Restore(state, held); why != "" {
			return fmt.Errorf("%w: %s", yekbar.ErrNotDiscarded, why)
		}
		if state == "" {
			if err := t.refuseFormerName(consumer); err != nil {
				return err
			}
		}
		h, err := t.discarded(consumer, messageID)
		if err != nil {
			return err
		}
		if state != "" {
			err = t.setState(e, h.State)
		} else {
			err = t.claimAgain(h)
		}
		if err != nil {
			return err
		}
		return t.holdAgain(h)
	})
}

func (t *transaction) refuseFormerName(consumer string) error {
	c, _, err := t.readConsumer(consumer, "")
	if err == nil && c.renamedTo != "" {
		return refuse.RestoreAfterRename(c.renamedTo)
	}
	return err
}

// isDiscard is audit.Action.Discards as a condition in SQL.
func isDiscard() string {
	conditions := []string{actionIn(audit.With(audit.Copy, audit.CopyIfHeld))}
	for _, action := range audit.With(audit.CopyIfHeld) {
		conditions = append(conditions, "(action <> '"+action+"' OR detail IS NOT NULL)")
	}
	return strings.Join(conditions, " AND ")
}

// discarded reads the copy of a message from the audit log: the newest one. The
// entries of a consumer that was renamed keep its former name.
func (t *transaction) discarded(consumer, messageID string) (*yekbar.HeldMessage, error) {
	names, err := t.store.sql.NamesOf(t.Query, consumer)
	if err != nil {
		return nil, err
	}
	var detail []byte
	_, err = query.One(t.Query, []any{&detail}, query.Clauses(
		"SELECT "+t.store.sql.Bytes("detail"),
		"FROM "+t.store.sql.Table(schema.AuditLog),
		"WHERE consumer_name IN ("+sqltext.Marks(len(names))+") AND message_id = ? AND "+isDiscard(),
		"ORDER BY id DESC",
		"LIMIT 1",
	), append(names, messageID)...)
	switch {
	case err != nil:
		return nil, err
	case detail == nil:
		return nil, yekbar.ErrNotDiscarded
	}
	h, err := heldcopy.Decode(detail)
	if err != nil {
		return nil, err
	}
	h.Consumer = consumer
	h.MessageID = messageID
	return h, nil
}

// claimAgain claims a message that was forgotten. It fails if the message was
// delivered again since then.
func (t *transaction) claimAgain(h *yekbar.HeldMessage) error {
	if err := refuse.RestoreUnclaimed(h); err != nil {
		return err
	}

	claimed, err := t.claim([]yekbar.Claim{{Consumer: h.Consumer, MessageID: h.MessageID, Fingerprint: h.Fingerprint, Envelope: h.Envelope(), Wait: defaultWait}}, h.State)
	if err == nil && !claimed[0].Fresh {
		err = fmt.Errorf("%w: it was delivered again meanwhile", yekbar.ErrNotDiscarded)
	}
	return err
}

// holdAgain inserts the row of a discarded message at its old position. If
// another message has that position, the row gets a new one: SQLite uses the
// last position again.
func (t *transaction) holdAgain(h *yekbar.HeldMessage) error {
	var taken int64
	position := &h.Position
	switch found, err := query.One(t.Query, []any{&taken}, query.Clauses("SELECT position", "FROM "+t.store.sql.held, "WHERE position = ?"), h.Position); {
	case err != nil:
		return err
	case found:
		position = nil
	}
	if err := t.writeHeld(h, position); err != nil {
		return err
	}
	return t.Exec(query.Clauses("UPDATE "+t.store.sql.held, "SET held_at = ?", query.OfMessage), t.store.sql.TimeValue(h.At), h.Consumer, h.MessageID)
}
