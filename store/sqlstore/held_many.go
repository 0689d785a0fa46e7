package sqlstore

import (
	"cmp"
	"database/sql"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// These functions read and change many held messages by one statement, without their
// payloads.

// readHolds returns held messages with their IDs and the fields of HoldVersion, oldest
// first. In the clause, the table is h.
func (s *backend) readHolds(run query.Func, clause string, args ...any) (hs []*yekbar.HeldMessage, err error) {
	hs, err = query.All(run, func(rows *sql.Rows) (*yekbar.HeldMessage, error) {
		var h yekbar.HeldMessage
		var at query.Instant
		err := rows.Scan(&h.MessageID, &h.State, &h.Reason, &h.Attempts, &h.Position, &at)
		h.At = at.Time
		return &h, err
	}, query.Clauses("SELECT message_id, state, reason, attempts, position, "+s.sql.Micros("held_at"), "FROM "+s.sql.held+" h", clause), args...)
	sortByPosition(hs)
	return hs, err
}

// readHoldsOf is readHolds for those of the messages that keep returns true for. lock is a
// locking clause, or "".
func (t *transaction) readHoldsOf(consumer string, ids []string, lock string, keep func(*yekbar.HeldMessage) bool) ([]*yekbar.HeldMessage, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	among, args := t.store.sql.Among(ids)
	hs, err := t.store.readHolds(t.Query, query.Clauses(t.store.sql.ByID(), query.OfConsumer+" AND "+among, lock), append([]any{consumer}, args...)...)
	return slices.DeleteFunc(hs, func(h *yekbar.HeldMessage) bool { return !keep(h) }), err
}

// lockUnchanged locks those of the messages for which unchanged is true, and their claims.
// It returns them as readHolds does. It looks before it locks, so that it doesn't wait for
// the handler of a message that somebody else has replayed.
func (t *transaction) lockUnchanged(consumer string, ids []string, unchanged func(*yekbar.HeldMessage) bool) ([]*yekbar.HeldMessage, error) {
	d := t.store.sql
	hs, err := t.readHoldsOf(consumer, ids, "", unchanged)
	if err != nil {
		return nil, err
	}
	var lockErr error // explained already
	err = t.store.withLockTimeout(private(t.ctx), t.tx, defaultWait, func() error {
		ids, lockErr = t.lockRows(t.store.sql.claims, consumer, idsOf(hs), d.ForUpdate())
		return lockErr
	})
	if err != nil {
		return nil, cmp.Or(lockErr, t.store.ownError(t, "", err))
	}
	return t.readHoldsOf(consumer, ids, d.ForUpdate(), unchanged)
}

// lockRows locks the rows of messages in a table, and returns their IDs.
func (t *transaction) lockRows(table, consumer string, ids []string, lock string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	among, args := t.store.sql.Among(ids)
	return query.All(t.Query, func(rows *sql.Rows) (string, error) {
		var id string
		err := rows.Scan(&id, new(string))
		return id, err
	}, query.Clauses(
		"SELECT message_id, state", // for columns of the key alone, MariaDB scans in spite of ByID
		"FROM "+table,
		t.store.sql.ByID(),
		query.OfConsumer+" AND "+among,
		"ORDER BY message_id",
		lock,
	), append([]any{consumer}, args...)...)
}

func (t *transaction) setStates(consumer string, ids []string, state yekbar.State) error {
	among, args := t.store.sql.Among(ids)
	return t.Exec(query.Clauses("UPDATE "+t.store.sql.claims, t.store.sql.ByID(), "SET state = ?", query.OfConsumer+" AND "+among), append([]any{string(state), consumer}, args...)...)
}

// logEach writes an entry like e for each of these held messages. end is the SQL for the
// column batch_end.
func (t *transaction) logEach(e yekbar.AuditEntry, positions []int64, end string) error {
	if len(positions) == 0 {
		return nil
	}
	erased := "NULL, NULL, NULL, NULL"
	if audit.Of(e.Action).Content != audit.None { // as heldcopy.Remember
		erased = "errors, attempts, held_at, reason"
	}
	at, args := t.store.sql.In("position", positions)
	return t.Exec(query.Clauses(
		"INSERT INTO "+t.store.sql.Table(schema.AuditLog),
		"  (actor, reason, action, batch, batch_end, consumer_name, message_id, errors, attempts, held_at, held_as)",
		"SELECT ?, ?, ?, NULLIF(?, ''), "+end+", consumer_name, message_id, "+erased,
		"FROM "+t.store.sql.held,
		"WHERE "+at,
		"ORDER BY position",
	), append([]any{sqlvalue.EncodeText(e.By.Name), sqlvalue.EncodeText(e.By.Reason), e.Action, e.Batch}, args...)...)
}

func sortByPosition(hs []*yekbar.HeldMessage) {
	slices.SortFunc(hs, func(a, b *yekbar.HeldMessage) int { return cmp.Compare(a.Position, b.Position) })
}

func idsOf(hs []*yekbar.HeldMessage) (ids []string) {
	for _, h := range hs {
		ids = append(ids, h.MessageID)
	}
	return ids
}

func positionsOf(hs []*yekbar.HeldMessage) (positions []int64) {
	for _, h := range hs {
		positions = append(positions, h.Position)
	}
	return positions
}
