package sqlstore

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/initialrows"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/relayqueue"
)

// OutboxBell implements storage.Backend.
func (s *backend) OutboxBell() *outboxtable.Bell { return &s.bell }

// OutboxAdded implements storage.Backend.
func (s *backend) OutboxAdded() { s.bell.Ring() }

// OutboxQueue implements storage.Backend. The queue is also an
// outboxtable.Queue, an outboxtable.Queue and an outboxtable.Queue.
func (s *backend) OutboxQueue() outboxtable.Queue { return s.queue() }

func (s *backend) queue() relayqueue.Queue { return relayqueue.New(runner{s}, s.sql.Dialect, &s.bell) }

// Installation implements storage.Session.
func (s *txSession) Installation(ctx context.Context) (string, error) {
	if id := s.store.installation.Load(); id != nil {
		return *id, nil
	}
	if err := s.keepOnOneShard(ctx); err != nil { // another shard has another ID
		return "", err
	}
	defer s.ownRole(ctx)()
	var id string
	err := s.tx.QueryRowContext(private(ctx), "SELECT id FROM "+s.store.sql.Table(schema.Installation)).Scan(&id)
	if errors.Is(err, sql.ErrNoRows) {
		err = tablerepair.ErrNoInstallation
	}
	if err != nil {
		return "", s.failed("the installation's ID is not read", schema.Installation, err)
	}
	s.store.installation.Store(&id)
	return id, nil
}

// ForgetInstallation is for yekbartest.Reset. It makes the store read the installation's ID
// again, and changes nothing in the database.
func (s *backend) ForgetInstallation() { s.installation.Store(nil) }

// addedAtOnce is how many rows one INSERT has at most: SQLite allows 32,766
// arguments.
const addedAtOnce = 500

// AddOutbox implements storage.Session.
func (s *txSession) AddOutbox(ctx context.Context, a outboxtable.Addition) error {
	if err := s.keepOnOneShard(ctx); err != nil {
		return err
	}
	defer s.ownRole(ctx)()
	if a.Ordered {
		if err := s.lockKeys(ctx, a.Messages); err != nil {
			return s.failed("wait for other transactions that add to the same ordering keys", schema.OutboxLocks, err)
		}
	}
	insert, argsOf := relayqueue.Insert(s.store.sql.Dialect, a)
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

// FindAdded implements storage.Session.
func (s *txSession) FindAdded(ctx context.Context, m *yekbar.Message) ([]*yekbar.Message, error) {
	defer s.ownRole(ctx)()
	found, err := s.queryAdded(ctx, m)
	if err != nil {
		return nil, s.failed("look for an ID in the outbox", schema.OutboxMessages, err)
	}
	return found, nil
}

func (s *txSession) queryAdded(ctx context.Context, m *yekbar.Message) ([]*yekbar.Message, error) {
	d := s.store.sql
	text := query.Clauses(
		"SELECT event_type, event_subject, ordering_key, "+d.Bytes("payload"),
		"FROM "+d.Table(schema.OutboxMessages),
		"WHERE (state = 'waiting' OR state = 'scheduled') AND topic = ? AND event_source = ? AND event_id = ?",
	)
	return query.All(s.reader(ctx), scanAdded, text, sqlvalue.EncodeText(m.Topic), sqlvalue.EncodeText(m.Source), sqlvalue.EncodeText(m.ID))
}

// scanAdded scans a row of queryAdded.
func scanAdded(rows *sql.Rows) (*yekbar.Message, error) {
	m := &yekbar.Message{}
	if err := rows.Scan(&m.Type, &m.Subject, &m.OrderingKey, &m.Payload); err != nil {
		return nil, err
	}
	for _, text := range []*string{&m.Type, &m.Subject, &m.OrderingKey} {
		decoded, err := sqlvalue.DecodeText(*text)
		if err != nil {
			return nil, err
		}
		*text = decoded
	}
	return m, nil
}

// Transaction implements storage.Session.
func (s *txSession) Transaction() any { return s.tx }

// ringAfterCommit lets the store's transaction ring the bell after COMMIT. If the
// caller began the transaction, the caller has to ring it: see OutboxAdded.
func (s *txSession) ringAfterCommit() {
	if t := s.store.transactionOf(s.tx); t != nil {
		t.added.Store(true)
	}
}

// ring wakes those for whom the transaction has made work.
func (t *transaction) ring() {
	if t.added.Load() {
		t.store.bell.RingRelays()
	}
	for effect := range t.planned.Range {
		t.store.bell.RingEffect(effect.(string))
	}
}

// lockKeys waits until all other transactions have ended that locked one of the
// ordering keys. PostgreSQL has advisory locks for that, MariaDB the rows of
// outbox_locks. SQLite needs neither: it has one writer.
func (s *txSession) lockKeys(ctx context.Context, ms []*yekbar.Message) error {
	var keys []int64
	for _, m := range ms {
		if m.OrderingKey != "" {
			keys = append(keys, s.lockNumber(m.OrderingKey))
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
			slots[i] = int64(uint64(k) % initialrows.LockSlots)
		}
		slices.Sort(slots)
		return s.lockSlots(ctx, slices.Compact(slots))
	}
	return nil
}

// lockNumber returns the number of an ordering key's lock. Each schema has its own numbers.
func (s *txSession) lockNumber(orderingKey string) int64 {
	hash := sqlvalue.HashKey("yekbar outbox\x00" + s.store.names.SchemaName() + "\x00" + orderingKey)
	return int64(binary.BigEndian.Uint64(hash))
}

// lockSlots locks rows of outbox_locks. It adds those that somebody has deleted, because a
// missing row would lock nothing.
func (s *txSession) lockSlots(ctx context.Context, slots []int64) error {
	table, list := s.store.sql.Table(schema.OutboxLocks), query.Numbers(slots)
	locked := 0
	err := s.store.sessions.Exec(private(ctx), s.tx, nil, func(q querier) error {
		rows, err := q.QueryContext(private(ctx), "SELECT slot FROM "+table+" WHERE slot IN ("+list+") ORDER BY slot FOR UPDATE")
		return each(rows, err, func(*sql.Rows) error {
			locked++
			return nil
		})
	})

	if err == nil && locked < len(slots) {
		err = s.exec(ctx, "INSERT INTO "+table+" (slot) VALUES ("+strings.ReplaceAll(list, ",", "), (")+") ON DUPLICATE KEY UPDATE slot = slot")
	}
	if err != nil {
		return err
	}
	return s.writeSlots(ctx, list)
}

func (s *txSession) drain(ctx context.Context, text string, args ...any) error {
	rows, err := s.tx.QueryContext(private(ctx), text, args...)
	return each(rows, err, func(*sql.Rows) error { return nil })
}
