package relayqueue

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// addedColumns are the columns that Insert fills from messages.
var addedColumns = []string{
	"lane", "key_hash", "topic", "ordering_key", "event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload",
}

// Insert returns the statement that adds n messages, and the arguments for each.
func Insert(d query.Dialect, a outboxtable.Addition) (text func(n int) string, argsOf func(*yekbar.Message) []any) {
	state, due, when := "'waiting'", "NULL", []any(nil)
	switch {
	case a.After > 0:
		state, due, when = "'scheduled'", d.Later(), []any{d.Duration(a.After)}
	case !a.NotBefore.IsZero():
		at := "?"
		if d.Kind == schema.PostgreSQL {
			at = "?::pg_catalog.timestamptz"
		}
		state, due = "CASE WHEN "+at+" > "+d.Now()+" THEN 'scheduled' ELSE 'waiting' END", at
		when = []any{d.TimeValue(a.NotBefore), d.TimeValue(a.NotBefore)}
	}

	// The transaction may be the user's own, and a relay must not publish a row that a crash takes back.
	firstState := state
	if d.Kind == schema.PostgreSQL {
		firstState = "CASE WHEN " + txsetting.DurableSQL + " THEN " + state + " END"
	}

	text = func(n int) string {
		row := func(state string) string {
			return "(" + state + ", " + due + ", " + sqltext.Marks(len(addedColumns)) + ")"
		}
		rows := row(firstState) + strings.Repeat(", "+row(state), n-1)
		return "INSERT INTO " + d.Table(schema.OutboxMessages) + " (state, due_at, " + strings.Join(addedColumns, ", ") + ") VALUES " + rows
	}
	return text, func(m *yekbar.Message) []any {
		args := append(make([]any, 0, len(when)+len(addedColumns)), when...)
		args = append(args, outboxtable.LaneOf(m), query.BytesOrNull(sqlvalue.HashKeyOrNil(m.OrderingKey)))
		for _, v := range []string{m.Topic, m.OrderingKey, m.ID, m.Source, m.Type, m.Subject} {
			args = append(args, sqlvalue.EncodeText(v))
		}
		return append(args, sqlvalue.EncodeTime(m.Time), sqlvalue.EncodeHeader(m.Header), query.BytesOrNull(m.Payload))
	}
}

// rowColumns returns the columns of table m that scanRow scans.
func rowColumns(d query.Dialect) string {
	return headColumns + ", m.headers, " + d.Bytes("m.payload")
}

const headColumns = "m.position, m.lane, m.attempts, m.topic, m.ordering_key, m.event_id, m.event_source, m.event_type, m.event_subject, m.event_time"

// scanRow returns a function that scans rowColumns into row, and more columns after
// them. A relay calls it for each message, so it makes its destinations only once.
func scanRow(row *outboxtable.Row, more ...any) func(*sql.Rows) error {
	var (
		header string
		event  *string
	)
	m := &row.Message
	dest := append([]any{
		&row.Position, (*query.Integer)(&row.Lane.Number), (*query.Integer)(&row.Attempts), &m.Topic, &m.OrderingKey,
		&m.ID, &m.Source, &m.Type, &m.Subject, &event, &header, &m.Payload,
	}, more...)
	return func(rows *sql.Rows) error {
		if err := rows.Scan(dest...); err != nil {
			return fmt.Errorf("position %d: %w", row.Position, err)
		}
		row.Unreadable = sqlvalue.DecodeMessage(m, event, header)
		return nil
	}
}
