package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Hold implements yekbar.HoldingStore. If the message is in flight, Hold waits
// for the end of that transaction, or until ctx ends.
func (s *Store) Hold(ctx context.Context, h *yekbar.HeldMessage) (held bool, err error) {
	if h.State != yekbar.StateParked && h.State != yekbar.StateDead {
		return false, fmt.Errorf("pgxstore: hold message %q of consumer %q: its state is %q: use parked or dead", h.MessageID, h.Consumer, h.State)
	}
	s.endLostCount(ctx)
	want := yekbar.WantedVersion(ctx)
	err = s.ownTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, s.sql.hold, h.Consumer, h.MessageID, string(h.State), h.Fingerprint, replacedStates(h, want))
		switch held = tag.RowsAffected() == 1; {
		case err != nil:
			return err
		case held && want != "" && want != yekbar.Unclaimed:
			if err := checkVersion(ctx, tx, s.sql.held.lock, h.Consumer, h.MessageID, want); err != nil {
				return err
			}
			fallthrough
		case held:
			return s.queueHeld(ctx, tx, h)
		case want != "":
			return yekbar.ErrChanged
		}
		state := ""
		err = tx.QueryRow(ctx, s.sql.state, h.Consumer, h.MessageID).Scan(&state)
		switch {
		case errors.Is(err, pgx.ErrNoRows) || err == nil && yekbar.State(state) == yekbar.StateParked:
			return fmt.Errorf("%w: the claim changed at the same time", yekbar.ErrTransient)
		case err != nil:
			return err
		}
		held = yekbar.State(state) == yekbar.StateDead
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("pgxstore: hold message %q of consumer %q: %w", h.MessageID, h.Consumer, err)
	}
	if h.Reason == yekbar.ReasonBoundary {
		s.unresolved.forget(h.Consumer, h.MessageID)
	}
	return held, nil
}

// replacedStates returns the states of the claims that Hold replaces.
func replacedStates(h *yekbar.HeldMessage, want yekbar.Version) []string {
	switch {
	case want == yekbar.Unclaimed:
		return []string{}
	case want != "":
		return []string{"parked", "dead"}
	case h.Reason == yekbar.ReasonBoundary:
		return []string{"parked", "applied"}
	}
	return []string{"parked"}
}

// checkVersion checks the version of the held message that the statement sql locks or
// deletes.
func checkVersion(ctx context.Context, q querier, sql, consumer, messageID string, want yekbar.Version) error {
	var stored *yekbar.HeldMessage
	rows, err := q.Query(ctx, sql, consumer, messageID)
	if err == nil {
		stored, err = pgx.CollectOneRow(rows, scanHeld)
	}
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return statementError(ctx, "read the held message", err)
	}
	return want.Check(stored)
}

// queueHeld stores the message, and deletes its result and its failed attempts.
// The claim is locked already. So these statements also see what another
// transaction wrote while Hold waited for it.
func (s *Store) queueHeld(ctx context.Context, tx pgx.Tx, h *yekbar.HeldMessage) error {
	for _, sql := range []string{s.sql.deleteResult, s.sql.deleteAttempts} {
		if err := queue(ctx, tx, sql, h.Consumer, h.MessageID); err != nil {
			return err
		}
	}
	return queue(ctx, tx, s.sql.holdRow, heldArgs(h)...)
}

// heldColumns are the columns of held_messages that Hold writes. The key comes
// first.
var heldColumns = []string{
	"consumer_name", "message_id", "state", "reason", "attempts", "errors", "due_at", "held_at", "owner",
	"topic", "ordering_key", "ordered", "key_hash",
	"event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload", "raw", "fingerprint",
}

// heldValues are the values of heldColumns, from the arguments heldArgs. The
// column position, which orders messages by when they were held, numbers itself.
const heldValues = `
  $1::text,
  $2::text,
  $3::text,
  $4::text,
  $5::integer,
  $6::text,
  CASE WHEN $3::text = 'parked' THEN clock_timestamp() + $7::bigint * interval '1 microsecond' END,
  clock_timestamp(),
  NULL::text,
  $8::text,
  $9::text,
  $10::boolean,
  $11::bytea,
  $12::text,
  $13::text,
  $14::text,
  $15::text,
  $16::text,
  $17::text,
  $18::bytea,
  $19::bytea,
  $20::bytea
`

// insertHeld returns the statement that stores a held message, with the arguments
// heldArgs. It stores one for each row of from, or one if from is empty.
func insertHeld(from string) string {
	return `INSERT INTO {held} (` + strings.Join(heldColumns, ", ") + `)
SELECT ` + heldValues + from + `
ON CONFLICT (consumer_name, message_id) DO UPDATE
SET (` + strings.Join(heldColumns[2:], ", ") + `) =
  (excluded.` + strings.Join(heldColumns[2:], ", excluded.") + `)`
}

func heldArgs(h *yekbar.HeldMessage) []any {
	m := &h.Message
	return []any{
		h.Consumer, h.MessageID, string(h.State), h.Reason, h.Attempts, schema.EncodeErrors(h.Errors), h.Delay.Microseconds(),
		schema.EncodeText(m.Topic), schema.EncodeText(m.OrderingKey), h.Ordered, schema.HashKey(m.OrderingKey),
		schema.EncodeText(m.ID), schema.EncodeText(m.Source), schema.EncodeText(m.Type), schema.EncodeText(m.Subject), schema.EncodeTime(m.Time),
		schema.EncodeHeader(m.Header), m.Payload, h.Raw, h.Fingerprint,
	}
}

type heldStatements struct {
	takeDue string // consumer, limit, lease in microseconds, owner
	keys    string // consumer

	lock, delete string // consumer, ID
}

func newHeldStatements(r *strings.Replacer) heldStatements {
	// heads is the first message of each ordering key. The recursion looks up one
	// row of the index per key. It never reads the messages that wait behind
	// them, and old statistics can't mislead the planner.
	const heads = `WITH RECURSIVE heads AS (
  (
    SELECT key_hash, position, ordering_key, state, due_at
    FROM {held}
    WHERE consumer_name = $1::text AND ordered
    ORDER BY key_hash, position
    LIMIT 1
  )
  UNION ALL
  SELECT n.*
  FROM heads
  CROSS JOIN LATERAL (
    SELECT key_hash, position, ordering_key, state, due_at
    FROM {held} e
    WHERE e.consumer_name = $1::text AND e.ordered AND e.key_hash > heads.key_hash
    ORDER BY e.key_hash, e.position
    LIMIT 1
  ) n
)`
	return heldStatements{
		// "first" has messages that keep an order. Such a message is due only if it
		// is the first of its key. "free" has the others.
		//
		// The conditions use statement_timestamp(), because clock_timestamp() is
		// volatile, and PostgreSQL searches no index for a volatile value. SKIP
		// LOCKED skips messages that another worker is taking or applying. If
		// one was taken a moment ago, FOR UPDATE checks its due_at again.
		takeDue: r.Replace(heads + `,
first AS MATERIALIZED (
  SELECT h.position, h.due_at
  FROM heads
  JOIN {held} h ON h.position = heads.position
  WHERE heads.state = 'parked' AND heads.due_at <= statement_timestamp()
    AND h.state = 'parked' AND h.due_at <= statement_timestamp()
  ORDER BY h.due_at, h.position
  LIMIT $2::integer
  FOR UPDATE OF h SKIP LOCKED
),
free AS MATERIALIZED (
  SELECT h.position, h.due_at
  FROM {held} h
  WHERE h.consumer_name = $1::text AND h.state = 'parked' AND NOT h.ordered AND h.due_at <= statement_timestamp()
  ORDER BY h.due_at, h.position
  LIMIT $2::integer
  FOR UPDATE SKIP LOCKED
),
due AS MATERIALIZED (
  SELECT * FROM first
  UNION ALL
  SELECT * FROM free
  ORDER BY due_at, position
  LIMIT $2::integer
),
taken AS (
  UPDATE {held} t
  SET due_at = clock_timestamp() + $3::bigint * interval '1 microsecond', owner = $4::text
  FROM due
  WHERE t.position = due.position
  RETURNING t.*
)
SELECT ` + scannedHeldColumns + `
FROM taken h
JOIN due USING (position)
ORDER BY due.due_at, position`),
		keys: r.Replace(heads + `
SELECT ordering_key
FROM heads`),
		lock: r.Replace(`SELECT ` + scannedHeldColumns + `
FROM {held} h
WHERE consumer_name = $1::text AND message_id = $2::text
FOR NO KEY UPDATE`),
		delete: r.Replace(`DELETE FROM {held} h
WHERE consumer_name = $1::text AND message_id = $2::text
RETURNING ` + scannedHeldColumns),
	}
}

// TakeDue implements yekbar.HoldingStore.
func (s *Store) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	if limit <= 0 {
		return nil, nil
	}
	what := fmt.Sprintf("take parked messages of consumer %q", consumer)
	return all(ctx, s, what, scanHeld, s.sql.held.takeDue, consumer, limit, lease.Microseconds(), s.owner)
}

// HeldKeys implements yekbar.HoldingStore.
func (s *Store) HeldKeys(ctx context.Context, consumer string) ([]string, error) {
	what := fmt.Sprintf("list the held ordering keys of consumer %q", consumer)
	return all(ctx, s, what, scanText, s.sql.held.keys, consumer)
}

// scannedHeldColumns are the columns that scanHeld reads.
const scannedHeldColumns = `
  h.position, h.consumer_name, h.message_id, h.state, h.reason, h.attempts, h.errors, h.due_at, h.held_at,
  h.topic, h.ordering_key, h.ordered,
  h.event_id, h.event_source, h.event_type, h.event_subject, h.event_time, h.headers, h.payload, h.raw, h.fingerprint`

func scanHeld(row pgx.CollectableRow) (*yekbar.HeldMessage, error) { return scanHeldAfter(row) }

// scanHeldAfter scans the first columns into first, and then scannedHeldColumns.
func scanHeldAfter(rows pgx.CollectableRow, first ...any) (*yekbar.HeldMessage, error) {
	h := &yekbar.HeldMessage{}
	m := &h.Message
	var (
		errs, headers string
		due           *time.Time
		eventTime     *string
	)
	err := rows.Scan(append(first, &h.Position, &h.Consumer, &h.MessageID, (*string)(&h.State), &h.Reason, &h.Attempts, &errs, &due, &h.At,
		(*encodedText)(&m.Topic), (*encodedText)(&m.OrderingKey), &h.Ordered,
		(*encodedText)(&m.ID), (*encodedText)(&m.Source), (*encodedText)(&m.Type), (*encodedText)(&m.Subject), &eventTime,
		&headers, &m.Payload, &h.Raw, &h.Fingerprint)...)
	if err != nil {
		return nil, err
	}
	if due != nil {
		h.Due = *due
	}
	m.Time = schema.DecodeTime(eventTime)
	if h.Errors, err = schema.DecodeErrors(errs); err != nil {
		return nil, fmt.Errorf("message %q: %w", h.MessageID, err)
	}
	if m.Header, err = schema.DecodeHeader(headers); err != nil {
		return nil, fmt.Errorf("message %q: %w", h.MessageID, err)
	}
	h.Version = h.ContentVersion()
	return h, nil
}

func scanText(row pgx.CollectableRow) (string, error) {
	var text encodedText
	err := row.Scan(&text)
	return string(text), err
}

// encodedText scans a column that schema.EncodeText wrote. NULL becomes "".
type encodedText string

// Scan implements sql.Scanner.
func (e *encodedText) Scan(v any) error {
	switch v := v.(type) {
	case nil:
		*e = ""
		return nil
	case string:
		s, err := schema.DecodeText(v)
		*e = encodedText(s)
		return err
	}
	return fmt.Errorf("a text column was read as %T", v)
}

// processName names this process as the owner of leases. People see it when they
// list parked messages.
func processName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return schema.EncodeText(fmt.Sprintf("%s/%d", host[:min(len(host), 200)], os.Getpid()))
}
