package pgxstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// timerStatements set and cancel timers. None has an answer, so all can travel with COMMIT.
type timerStatements struct {
	set          string // heldArgs
	lock, delete string // consumer, ID
}

func newTimerStatements(r *strings.Replacer) timerStatements {
	// ON CONFLICT locks the claim even if its condition is false, and writes no new row then.
	const upsertClaim = `INSERT INTO {processed} AS p (consumer_name, message_id, state)
VALUES ($1::text, $2::text, 'parked')
ON CONFLICT (consumer_name, message_id) DO UPDATE
SET state = 'parked', processed_at = clock_timestamp()
WHERE `

	return timerStatements{
		// The count makes PostgreSQL lock the claim first, as all other writers do.
		set: r.Replace(`WITH claim AS (
` + upsertClaim + `p.state <> 'parked'
RETURNING 1
)
` + insertHeld("FROM (SELECT count(*) FROM claim) locked")),

		// These are two statements, because a statement that has waited for a lock doesn't see
		// the rows that the other transaction has inserted.
		lock: r.Replace(upsertClaim + `false`),
		delete: r.Replace(`WITH claim AS (
  DELETE FROM {processed}
  WHERE consumer_name = $1::text AND message_id = $2::text AND state <> 'applied'
)
DELETE FROM {held}
WHERE consumer_name = $1::text AND message_id = $2::text`),
	}
}

// SetTimer implements storage.Session. In a handler's transaction the statement travels with COMMIT.
func (se *session) SetTimer(ctx context.Context, h *yekbar.HeldMessage) error {
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	err := queue(ctx, se.tx, se.s.sql.timers.set, heldArgs(h)...)
	return statementError(ctx, fmt.Sprintf("set timer %q of %q", h.MessageID, h.Consumer), err)
}

// CancelTimer implements storage.Session. In a handler's transaction the statements travel with COMMIT.
func (se *session) CancelTimer(ctx context.Context, consumer, messageID string) error {
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	err := queue(ctx, se.tx, se.s.sql.timers.lock, consumer, messageID)
	if err == nil {
		err = queue(ctx, se.tx, se.s.sql.timers.delete, consumer, messageID)
	}
	return statementError(ctx, fmt.Sprintf("cancel timer %q of %q", messageID, consumer), err)
}
