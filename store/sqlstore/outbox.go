package sqlstore

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sqlsize"
	"github.com/yekbar-go/yekbar/internal/sqltext"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

var (
	_ outbox.Backend = (*Store)(nil)
	_ outbox.Session = (*txSession)(nil)
)

// OutboxBell implements outbox.Backend.
func (s *Store) OutboxBell() *outbox.Bell { return &s.bell }

// OutboxAdded implements outbox.Backend.
func (s *Store) OutboxAdded() { s.bell.Ring() }

// OutboxQueue implements outbox.Backend. The queue is also an
// outbox.BacklogQueue, an outbox.OperatorQueue and an outbox.RestoreQueue.
func (s *Store) OutboxQueue() outbox.Queue { return s.queue() }

func (s *Store) queue() outboxQueue { return newQueue(runner{s}, s.sql.Dialect, &s.bell) }

// An outboxQueue is a store's table of outgoing messages.
type outboxQueue struct {
	db   query.DB
	sql  query.Dialect
	bell *outbox.Bell
}

// newQueue returns the queue in a store's tables. It rings bell after each change by an operator.
func newQueue(db query.DB, d query.Dialect, bell *outbox.Bell) outboxQueue {
	return outboxQueue{db, d, bell}
}

// A queueTx is a transaction in the tables of the queue.
type queueTx struct {
	query.Tx
	sql query.Dialect
}

var (
	_ outbox.BacklogQueue  = outboxQueue{}
	_ outbox.OperatorQueue = outboxQueue{}
	_ outbox.RestoreQueue  = outboxQueue{}
)

// Installation implements outbox.Session.
func (s *txSession) Installation(ctx context.Context) (string, error) {
	if id := s.store.installation.Load(); id != nil {
		return *id, nil
	}
	defer s.ownRole(ctx)()
	var id string
	err := s.tx.QueryRowContext(private(ctx), "SELECT id FROM "+s.store.sql.Table(schema.Installation)).Scan(&id)
	if err != nil {
		return "", s.failed("the installation's ID is not read", schema.Installation, err)
	}
	s.store.installation.Store(&id)
	return id, nil
}

// addedAtOnce is how many rows one INSERT has at most: SQLite allows 32,766
// arguments.
const addedAtOnce = 500

// AddOutbox implements outbox.Session.
func (s *txSession) AddOutbox(ctx context.Context, a outbox.Addition) error {
	defer s.ownRole(ctx)()
	if a.Ordered {
		if err := s.lockKeys(ctx, a.Messages); err != nil {
			return s.failed("wait for other transactions that add to the same ordering keys", schema.OutboxLocks, err)
		}
	}
	insert, argsOf := outboxInsert(s.store.sql.Dialect, a)
	for _, part := range sqlsize.Chunks(a.Messages, addedAtOnce, argsOf) {
		if s.store.cfg.Links {
			if err := s.addLinked(ctx, insert(len(part.Rows)), part); err != nil {
				return err
			}
		} else if err := s.exec(ctx, insert(len(part.Rows)), part.Args...); err != nil {
			return s.failed("add messages to the outbox", schema.OutboxMessages, err)
		}
	}
	s.ringAfterCommit()
	return nil
}

// ringAfterCommit lets the store's transaction ring the bell after COMMIT. If the
// caller began the transaction, the caller has to ring it: see OutboxAdded.
func (s *txSession) ringAfterCommit() {
	if t := s.store.transactionOf(s.tx); t != nil {
		t.added.Store(true)
	}
}

// outboxAdded are the columns that AddOutbox fills from messages.
var outboxAdded = []string{
	"lane", "key_hash", "topic", "ordering_key", "event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload",
}

// outboxInsert returns the statement that adds n messages, and the arguments for each.
func outboxInsert(d query.Dialect, a outbox.Addition) (text func(n int) string, argsOf func(*yekbar.Message) []any) {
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
	text = func(n int) string {
		row := "(" + state + ", " + due + ", " + sqltext.Marks(len(outboxAdded)) + "), "
		rows := strings.TrimSuffix(strings.Repeat(row, n), ", ")
		return "INSERT INTO " + d.Table(schema.OutboxMessages) + " (state, due_at, " + strings.Join(outboxAdded, ", ") + ") VALUES " + rows
	}
	return text, func(m *yekbar.Message) []any {
		args := append(make([]any, 0, len(when)+len(outboxAdded)), when...)
		args = append(args, outbox.LaneOf(m), query.BytesOrNull(schema.HashKeyOrNil(m.OrderingKey)))
		for _, v := range []string{m.Topic, m.OrderingKey, m.ID, m.Source, m.Type, m.Subject} {
			args = append(args, schema.EncodeText(v))
		}
		return append(args, schema.EncodeTime(m.Time), schema.EncodeHeader(m.Header), query.BytesOrNull(m.Payload))
	}
}

// lockSlots is the number of rows of outbox_locks.
const lockSlots = 512

// lockKeys waits until all other transactions have ended that locked one of the
// ordering keys. PostgreSQL has advisory locks for that, MariaDB the rows of
// outbox_locks. SQLite needs neither: it has one writer.
func (s *txSession) lockKeys(ctx context.Context, ms []*yekbar.Message) error {
	var keys []int64
	for _, m := range ms {
		if m.OrderingKey != "" {
			hash := schema.HashKey("yekbar outbox\x00" + s.store.names.SchemaName() + "\x00" + m.OrderingKey)
			keys = append(keys, int64(binary.BigEndian.Uint64(hash)))
		}
	}
	if len(keys) == 0 {
		return nil
	}
	switch s.store.dialect {
	case PostgreSQL:
		list, err := json.Marshal(keys)
		if err != nil {
			return err
		}
		return s.drain(ctx, "SELECT pg_catalog.pg_advisory_xact_lock(k) FROM (SELECT DISTINCT j.k::pg_catalog.int8 AS k FROM pg_catalog.json_array_elements_text($1::pg_catalog.text::pg_catalog.json) AS j(k) ORDER BY 1 OFFSET 0) AS sorted", string(list))
	case MariaDB:
		slots := make([]int64, len(keys))
		for i, k := range keys {
			slots[i] = int64(uint64(k) % lockSlots)
		}
		slices.Sort(slots)
		list := query.Numbers(slices.Compact(slots))
		if err := s.drain(ctx, "SELECT slot FROM "+s.store.sql.Table(schema.OutboxLocks)+" WHERE slot IN ("+list+") ORDER BY slot FOR UPDATE"); err != nil {
			return err
		}
		return s.writeSlots(ctx, list)
	}
	return nil
}

func (s *txSession) drain(ctx context.Context, text string, args ...any) error {
	rows, err := s.tx.QueryContext(private(ctx), text, args...)
	return query.Each(rows, err, func(*sql.Rows) error { return nil })
}

// own runs fn in a transaction. what describes it in errors.
func (q outboxQueue) own(ctx context.Context, what string, fn func(queueTx) error) error {
	err := q.db.Write(ctx, func(tx query.Tx) error { return fn(queueTx{tx, q.sql}) })
	if err != nil {
		return fmt.Errorf("sqlstore: outbox: %s: %w", what, err)
	}
	return nil
}

// outboxColumns returns the columns of table m that scanOutbox scans.
func outboxColumns(d query.Dialect) string {
	return outboxHeadColumns + ", m.headers, " + d.Bytes("m.payload")
}

const outboxHeadColumns = "m.position, m.lane, m.attempts, m.topic, m.ordering_key, m.event_id, m.event_source, m.event_type, m.event_subject, m.event_time"

// scanOutbox returns a function that scans outboxColumns into row, and more columns after
// them. A relay calls it for each message, so it makes its destinations only once.
func scanOutbox(row *outbox.Row, more ...any) func(*sql.Rows) error {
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
		row.Unreadable = schema.DecodeMessage(m, event, header)
		return nil
	}
}
