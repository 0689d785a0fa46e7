package pgxstore

import (
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// heldColumns are the columns of held_messages that Hold writes. The key comes
// first.
var heldColumns = []string{
	"consumer_name", "message_id", "state", "reason", "attempts", "errors", "due_at", "held_at", "owner",
	"topic", "ordering_key", "ordered", "key_hash",
	"event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload", "raw", "fingerprint",
}

// heldValues are the values of heldColumns, from the arguments heldArgs. The
// column position, which orders messages by when they were held, numbers itself.
// A timer counts as held from its due time on.
const heldValues = `
  $1::text,
  $2::text,
  $3::text,
  $4::text,
  $5::integer,
  $6::text,
  CASE WHEN $3::text = 'parked' THEN clock_timestamp() + $7::bigint * interval '1 microsecond' END,
  clock_timestamp() + CASE WHEN $4::text = 'timer' THEN $7::bigint ELSE 0 END * interval '1 microsecond',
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

// heldArgs returns the arguments of heldValues.
func heldArgs(h *yekbar.HeldMessage) []any {
	m := &h.Message
	return []any{
		h.Consumer,                         // $1
		h.MessageID,                        // $2
		string(h.State),                    // $3
		h.Reason,                           // $4
		h.Attempts,                         // $5
		sqlvalue.EncodeErrors(h.Errors),    // $6
		h.Delay.Microseconds(),             // $7
		sqlvalue.EncodeText(m.Topic),       // $8
		sqlvalue.EncodeText(m.OrderingKey), // $9
		h.Ordered,                          // $10
		sqlvalue.HashKey(m.OrderingKey),    // $11
		sqlvalue.EncodeText(m.ID),          // $12
		sqlvalue.EncodeText(m.Source),      // $13
		sqlvalue.EncodeText(m.Type),        // $14
		sqlvalue.EncodeText(m.Subject),     // $15
		sqlvalue.EncodeTime(m.Time),        // $16
		sqlvalue.EncodeHeader(m.Header),    // $17
		m.Payload,                          // $18
		h.Raw,                              // $19
		h.Fingerprint,                      // $20
	}
}

type heldStatements struct {
	lock, delete string // consumer, ID
}

func newHeldStatements(r *strings.Replacer) heldStatements {
	return heldStatements{
		lock: r.Replace(`SELECT ` + scannedHeldColumns + `
FROM {held} h
WHERE consumer_name = $1::text AND message_id = $2::text
FOR NO KEY UPDATE`),
		delete: r.Replace(`DELETE FROM {held} h
WHERE consumer_name = $1::text AND message_id = $2::text
RETURNING ` + scannedHeldColumns),
	}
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
	m.Time = sqlvalue.DecodeTime(eventTime)
	if h.Errors, err = sqlvalue.DecodeErrors(errs); err != nil {
		return nil, fmt.Errorf("message %q: %w", h.MessageID, err)
	}
	if m.Header, err = sqlvalue.DecodeHeader(headers); err != nil {
		return nil, fmt.Errorf("message %q: %w", h.MessageID, err)
	}

	h.Version = storage.ContentVersion(h)
	return h, nil
}

// encodedText scans a column that sqlvalue.EncodeText wrote. NULL becomes "".
type encodedText string

// Scan implements sql.Scanner.
func (e *encodedText) Scan(v any) error {
	switch v := v.(type) {
	case nil:
		*e = ""
		return nil
	case string:
		s, err := sqlvalue.DecodeText(v)
		*e = encodedText(s)
		return err
	}
	return fmt.Errorf("a text column was read as %T", v)
}
