package sqlbroker

import (
	"bytes"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A row is a message as it is stored in the table.
type row struct {
	position   int64
	text       [6]string // the columns in textColumns
	time       sql.NullString
	payload    []byte
	deliveries int
	enqueued   time.Time
}

// textColumns have texts as sqlvalue.EncodeText writes them. The last one, headers,
// is written by sqlvalue.EncodeHeader.
const textColumns = "ordering_key, event_id, event_source, event_type, event_subject, headers"

// columns returns the columns that scan reads.
func columns(d schema.Dialect) string {
	return "position, " + textColumns + ", event_time, payload, deliveries, " + sqltext.Micros(d, "enqueued_at")
}

// smallRow is the size up to which any claim's messages fit into broker.ReceiveBytes.
const smallRow = broker.ReceiveBytes / maxClaim

// smallColumns is columns, followed by the message's size. Above smallRow, the headers and
// the payload are empty.
func smallColumns(d schema.Dialect) string {
	list := strings.Split(columns(d), ", ")
	for i, name := range list {
		if name == "headers" || name == "payload" {
			list[i] = fmt.Sprintf("IF(%s > %d, '', %s)", rowSize(d), smallRow, name)
		}
	}
	return strings.Join(append(list, rowSize(d)), ", ")
}

// scan reads a row with the columns that the function columns lists, and further ones into more.
func scan(rows *sql.Rows, more ...any) (*row, error) {
	var (
		r      row
		micros int64
	)
	dest := []any{&r.position}
	for i := range r.text {
		dest = append(dest, &r.text[i])
	}
	dest = append(dest, &r.time, &r.payload, &r.deliveries, &micros)
	if err := rows.Scan(append(dest, more...)...); err != nil {
		return nil, fmt.Errorf("reading a row of the queue: %w", err)
	}
	r.enqueued = time.UnixMicro(micros).UTC()
	return &r, nil
}

const (
	insertColumns      = "(queue, " + textColumns + ", event_time, payload, key_hash)"
	insertPlaceholders = "(?,?,?,?,?,?,?,?,?,?)"
)

// binding only says which headers of a message from another broker must be left
// out. CloudEvents attributes need no headers here, because each has a column.
var binding = cloudevents.Binding{Prefix: "ce-"}

// values returns the values for insertColumns.
func values(m *yekbar.Message) []any {
	// A missing time or ordering key is NULL. A missing payload is empty.
	var eventTime, keyHash any
	if !m.Time.IsZero() {
		eventTime = m.Time.UTC().Format(time.RFC3339Nano)
	}
	if m.OrderingKey != "" {
		keyHash = sqlvalue.HashKey(m.OrderingKey)
	}
	payload := m.Payload
	if payload == nil {
		payload = []byte{}
	}

	text := sqlvalue.EncodeText
	return []any{
		m.Topic,
		text(m.OrderingKey), text(m.ID), text(m.Source), text(m.Type), text(m.Subject),
		sqlvalue.EncodeHeader(binding.Sent(m)),
		eventTime, payload, keyHash,
	}
}

// message returns the message that a row stores.
func (r *row) message(queue string) (*yekbar.Message, error) {
	m := &yekbar.Message{Topic: queue, Payload: bytes.Clone(r.payload)}
	for i, to := range []*string{&m.OrderingKey, &m.ID, &m.Source, &m.Type, &m.Subject} {
		s, err := sqlvalue.DecodeText(r.text[i])
		if err != nil {
			return nil, fmt.Errorf("yekbar/broker/sqlbroker: message %d of the queue %q: %w", r.position, queue, err)
		}
		*to = s
	}

	header, err := sqlvalue.DecodeHeader(r.text[5])
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/sqlbroker: message %d of the queue %q: %w", r.position, queue, err)
	}
	m.Header = header

	if r.time.Valid {
		m.Time, err = time.Parse(time.RFC3339Nano, r.time.String)
		if err != nil {
			return nil, fmt.Errorf("yekbar/broker/sqlbroker: message %d of the queue %q: its event_time is not RFC 3339", r.position, queue)
		}
	}
	return m, nil
}

// raw returns a line for each column, an empty line and the payload.
func (r *row) raw() []byte {
	var b []byte
	for i, name := range []string{"ordering_key", "event_id", "event_source", "event_type", "event_subject", "headers"} {
		b = fmt.Appendf(b, "%s: %s\n", name, r.text[i])
	}
	if r.time.Valid {
		b = fmt.Appendf(b, "event_time: %s\n", r.time.String)
	}
	return append(append(b, '\n'), r.payload...)
}
