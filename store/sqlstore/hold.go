package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A held message is one that the database keeps: it is parked until its next
// attempt, or dead until a person decides.

// Hold implements yekbar.HoldingStore.
func (s *Store) Hold(ctx context.Context, h *yekbar.HeldMessage) (held bool, err error) {
	if h.State != yekbar.StateParked && h.State != yekbar.StateDead {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: its state is %q; use %q or %q", h.MessageID, h.Consumer, h.State, yekbar.StateParked, yekbar.StateDead)
	}
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		held, err = t.hold(h)
		return true, err // also for a message that was applied: COMMIT waits until a standby has its claim
	})
	if err != nil {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: %w", h.MessageID, h.Consumer, err)
	}
	if h.Reason == yekbar.ReasonBoundary {
		s.unresolved.Delete([2]string{h.Consumer, h.MessageID})
	}
	return held, nil
}

func (t *transaction) hold(h *yekbar.HeldMessage) (held bool, err error) {
	claim := yekbar.Claim{Consumer: h.Consumer, MessageID: h.MessageID, Fingerprint: h.Fingerprint, Wait: defaultWait}
	claimed, err := t.claim([]yekbar.Claim{claim}, h.State)
	if err != nil {
		return false, err
	}
	want := yekbar.WantedVersion(t.ctx)
	if claimed[0].Fresh && want != "" && want != yekbar.Unclaimed {
		return false, yekbar.ErrChanged
	}
	var position *int64
	if !claimed[0].Fresh {
		switch state, err := t.lockClaim(h.Consumer, h.MessageID); {
		case err != nil:
			return false, err
		case state == "":
			return false, errClaimGone
		case want != "":
			stored, err := t.lockHeld(h.Consumer, h.MessageID)
			if err = cmp.Or(err, want.Check(stored)); err != nil {
				return false, err
			}
		case state == yekbar.StateDead:
			return true, nil
		case state == yekbar.StateApplied && h.Reason != yekbar.ReasonBoundary:
			return false, nil
		}
		if position, err = t.replaceHeld(h); err != nil {
			return false, err
		}
	}
	if err := t.deleteAttempts(h.Consumer, h.MessageID); err != nil {
		return false, err
	}
	return true, t.writeHeld(h, position)
}

// replaceHeld changes an old claim to that of h, and deletes what was stored
// with it. It returns the position of the held message that it deleted, or nil.
func (t *transaction) replaceHeld(h *yekbar.HeldMessage) (position *int64, err error) {
	err = t.exec(clauses(
		"UPDATE "+t.store.sql.claims,
		"SET state = ?, fingerprint = ?, processed_at = "+t.store.dialect.now(),
		ofMessage,
	), string(h.State), bytesOrNull(h.Fingerprint), h.Consumer, h.MessageID)
	if err != nil {
		return nil, err
	}
	if _, err := t.queryOne([]any{&position}, clauses("SELECT position", "FROM "+t.store.sql.held, ofMessage), h.Consumer, h.MessageID); err != nil {
		return nil, err
	}
	for _, table := range []string{t.store.sql.held, t.store.sql.results} {
		if err := t.exec(clauses("DELETE FROM "+table, ofMessage), h.Consumer, h.MessageID); err != nil {
			return nil, err
		}
	}
	return position, nil
}

// TakeDue implements yekbar.HoldingStore. Messages that another caller has
// locked are left to that caller.
func (s *Store) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) (due []*yekbar.HeldMessage, err error) {
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		due, err = t.takeDue(consumer, limit, lease)
		return len(due) > 0, err
	})
	if err != nil {
		return nil, fmt.Errorf("sqlstore: take the parked messages of consumer %q that are due: %w", consumer, err)
	}
	return due, nil
}

func (t *transaction) takeDue(consumer string, limit int, lease time.Duration) (due []*yekbar.HeldMessage, err error) {
	d, held := t.store.dialect, t.store.sql.held
	// The order must be that of the index. Otherwise the database would read,
	// and lock, all due messages to sort them. In the index due_at is followed
	// by the position, but in InnoDB's by the message ID.
	order := "h.due_at, h.position"
	if d == MariaDB {
		order = "h.due_at"
	}
	err = t.query(func(rows *sql.Rows) error {
		var now instant
		h, err := scanHeld(rows, &now)
		if err == nil {
			h.Due = now.Add(lease)
			due = append(due, h)
		}
		return err
	}, clauses(
		"SELECT "+d.heldColumns()+", "+d.micros(d.clock()),
		"FROM "+held+" h",
		"WHERE h.consumer_name = ? AND h.state = 'parked' AND h.due_at <= "+d.clock(),
		"  AND (h.ordered = ? OR h.position IN ("+t.store.firstOfKeys()+"))",
		"ORDER BY "+order,
		"LIMIT ?",
		d.skipLocked(),
	), consumer, false, consumer, limit)
	if err != nil || len(due) == 0 {
		return nil, err
	}
	args := []any{t.store.timeValue(due[0].Due), t.store.owner}
	for _, h := range due {
		h.Due = due[0].Due
		args = append(args, h.Position)
	}
	return due, t.exec(clauses(
		"UPDATE "+held,
		"SET due_at = ?, owner = ?",
		"WHERE position IN ("+marks(len(due))+")",
	), args...)
}

// firstOfKeys selects the position of the first held message of each ordering
// key. It reads the index of the keys once. A condition on each message would
// search the index once for each message that waits.
func (s *Store) firstOfKeys() string {
	return clauses(
		"SELECT MIN(e.position)",
		"FROM "+s.sql.held+" e",
		"WHERE e.consumer_name = ? AND e."+s.dialect.isOrdered(),
		"GROUP BY e.key_hash",
	)
}

// HeldKeys implements yekbar.HoldingStore.
func (s *Store) HeldKeys(ctx context.Context, consumer string) (keys []string, err error) {
	err = s.read(ctx, func(rows *sql.Rows) error {
		var key string
		if err := rows.Scan(encoded{&key}); err != nil {
			return err
		}
		keys = append(keys, key)
		return nil
	}, clauses(
		"SELECT h.ordering_key",
		"FROM "+s.sql.held+" h",
		"WHERE h.position IN ("+s.firstOfKeys()+")",
	), consumer)
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read the ordering keys of the held messages of consumer %q: %w", consumer, err)
	}
	return keys, nil
}

// processName names this process in leases, for people: host and process ID.
func processName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return schema.EncodeText(fmt.Sprintf("%s/%d", strings.ToValidUTF8(host[:min(len(host), 200)], ""), os.Getpid()))
}
