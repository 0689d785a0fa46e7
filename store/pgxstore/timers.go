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
	const parkClaim = `
ON CONFLICT (consumer_name, message_id) DO UPDATE
SET state = 'parked', processed_at = clock_timestamp()
WHERE `
	const ofTimer = `WHERE consumer_name = $1::text AND message_id = $2::text`

	return timerStatements{
		// Most calls move a parked timer. Its row alone orders them with a firing or a Cancel, which
		// delete that row. So they leave the claim alone, which saves a page in a large table.
		//
		// All other calls lock the claim first. The count makes PostgreSQL keep that order.
		set: r.Replace(`WITH moved AS (
  UPDATE {held}
  SET (` + strings.Join(heldColumns, ", ") + `) = (` + heldValues + `)
  ` + ofTimer + ` AND ` + isParked + `
  RETURNING 1
),
claim AS (
  INSERT INTO {processed} AS p (consumer_name, message_id, state)
  SELECT $1::text, $2::text, 'parked'
  WHERE NOT EXISTS (SELECT FROM moved)` + parkClaim + `p.state <> 'parked'
  RETURNING 1
)
` + insertHeld("FROM (SELECT count(*) FROM claim) locked\nWHERE NOT EXISTS (SELECT FROM moved)")),

		// These are two statements, because a statement that has waited for a lock doesn't see
		// the rows that the other transaction has inserted.
		lock: r.Replace(`INSERT INTO {processed} (consumer_name, message_id, state)
VALUES ($1::text, $2::text, 'parked')` + parkClaim + `false`),
		delete: r.Replace(`WITH claim AS (
  DELETE FROM {processed}
  ` + ofTimer + ` AND state <> 'applied'
)
DELETE FROM {held}
` + ofTimer),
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
