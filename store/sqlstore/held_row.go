package sqlstore

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// writeHeld inserts the row of a held message. A position of nil is the next
// free one.
func (t *transaction) writeHeld(h *yekbar.HeldMessage, position *int64) error {
	text, args := t.store.insertHeld(h, position)
	return t.Exec(text, args...)
}

// insertHeld returns the statement of writeHeld.
func (s *backend) insertHeld(h *yekbar.HeldMessage, position *int64) (text string, args []any) {
	r := s.heldRow(h, position)
	return r.insert(s.sql.held, 1), r.args
}

func (s *backend) heldRow(h *yekbar.HeldMessage, position *int64) (r newRow) {
	m, d, set := &h.Message, s.sql, r.set
	if position != nil {
		set("position", "?", *position)
	}
	if h.State == yekbar.StateParked {
		set("due_at", d.Later(), d.Duration(h.Delay))
	}
	if h.Reason == yekbar.ReasonTimer {
		set("held_at", d.Later(), d.Duration(h.Delay))
	}
	var keyHash []byte
	if h.Ordered {
		keyHash = sqlvalue.HashKey(m.OrderingKey)
	}
	for _, c := range []struct {
		name  string
		value any
	}{
		{"consumer_name", h.Consumer},
		{"message_id", h.MessageID},
		{"state", string(h.State)},
		{"reason", h.Reason},
		{"attempts", h.Attempts},
		{"errors", sqlvalue.EncodeErrors(h.Errors)},
		{"ordered", h.Ordered},
		{"key_hash", query.BytesOrNull(keyHash)},
		{"topic", sqlvalue.EncodeText(m.Topic)},
		{"ordering_key", sqlvalue.EncodeText(m.OrderingKey)},
		{"event_id", sqlvalue.EncodeText(m.ID)},
		{"event_source", sqlvalue.EncodeText(m.Source)},
		{"event_type", sqlvalue.EncodeText(m.Type)},
		{"event_subject", sqlvalue.EncodeText(m.Subject)},
		{"event_time", sqlvalue.EncodeTime(m.Time)},
		{"headers", sqlvalue.EncodeHeader(m.Header)},
		{"payload", query.BytesOrNull(m.Payload)},
		{"raw", query.BytesOrNull(h.Raw)},
		{"fingerprint", query.BytesOrNull(h.Fingerprint)},
	} {
		set(c.name, "?", c.value)
	}
	return r
}

// heldColumns are the columns that scanHeld reads, of the table of held
// messages as h.
func (s statements) heldColumns() string {
	return strings.Join([]string{
		"h.consumer_name, h.message_id, h.state, h.reason, h.attempts, h.errors, h.ordered, h.position",
		s.Micros("h.held_at") + ", " + s.Micros("h.due_at"),
		"h.topic, h.ordering_key, h.event_id, h.event_source, h.event_type, h.event_subject, h.event_time, h.headers",
		s.Bytes("h.payload") + ", " + s.Bytes("h.raw") + ", h.fingerprint",
	}, ",\n  ")
}

// scanHeld scans heldColumns, and the columns after them into more.
func scanHeld(rows *sql.Rows, more ...any) (*yekbar.HeldMessage, error) {
	var (
		h              yekbar.HeldMessage
		at, due        query.Instant
		errors, header string
		eventTime      *string
	)
	m := &h.Message
	err := rows.Scan(append([]any{
		&h.Consumer, &h.MessageID, &h.State, &h.Reason, &h.Attempts, &errors, &h.Ordered, &h.Position,
		&at, &due,
		query.Encoded(&m.Topic), query.Encoded(&m.OrderingKey), query.Encoded(&m.ID), query.Encoded(&m.Source), query.Encoded(&m.Type), query.Encoded(&m.Subject), &eventTime, &header,
		&m.Payload, &h.Raw, &h.Fingerprint,
	}, more...)...)
	if err == nil {
		h.Errors, err = sqlvalue.DecodeErrors(errors)
	}
	if err == nil {
		m.Header, err = sqlvalue.DecodeHeader(header)
	}
	if err != nil {
		return nil, fmt.Errorf("read held message %q of consumer %q: %w", h.MessageID, h.Consumer, err)
	}

	h.At = at.Time
	h.Due = due.Time
	m.Time = sqlvalue.DecodeTime(eventTime)
	h.Version = storage.ContentVersion(&h)
	return &h, nil
}
