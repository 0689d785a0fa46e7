package relayqueue

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Settle implements outboxtable.Queue. It records all results or none: otherwise a
// second try after an error would count some as lost.
func (q Queue) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (lost int, err error) {
	var sent, notSent []outboxtable.Settled
	for _, s := range settled {
		if s.Sent {
			sent = append(sent, s)
		} else {
			notSent = append(notSent, s)
		}
	}
	const what = "record the results of messages"
	var nSent, nNotSent int
	if q.sql.Kind == schema.PostgreSQL && len(notSent) == 0 {
		text, args := sentPostgreSQL(q.sql, sent, keep)
		if err := q.db.WriteOne(ctx, query.Into(&nSent), text, args...); err != nil {
			return 0, fmt.Errorf("sqlstore: outbox: %s: %w", what, err)
		}
		return len(settled) - nSent, nil
	}
	err = q.own(ctx, what, func(t queueTx) (err error) {
		if len(notSent) > 0 {
			nNotSent, err = t.notSent(notSent)
		}
		if err == nil && len(sent) > 0 {
			nSent, err = t.sent(sent, keep)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(settled) - nSent - nNotSent, nil
}

// sentPostgreSQL returns the one statement that does what [queueTx.sent] does, and
// its arguments. EXISTS saves a search for each row as long as no key is held.
func sentPostgreSQL(d query.Dialect, sent []outboxtable.Settled, keep bool) (text string, args []any) {
	positions, ids := make([]int64, len(sent)), make([]any, len(sent))
	for i, row := range sent {
		positions[i], ids[i] = row.Position, sqlvalue.EncodeText(row.Message.ID)
	}
	table, keys := d.Table(schema.OutboxMessages), d.Table(schema.OutboxKeys)
	change := "DELETE FROM " + table + " m USING"
	if keep {
		change = "UPDATE " + table + " m SET state = 'sent', due_at = NULL, sent_at = " + d.Now() + " FROM"
	}
	return `WITH sent AS (
  ` + change + `
  ROWS FROM (pg_catalog.unnest(?::pg_catalog.int8[]), pg_catalog.unnest(?::pg_catalog.text[])) AS s (position, event_id)
  WHERE m.position = s.position AND m.event_id = s.event_id AND m.state <> 'sent'
  RETURNING m.key_hash, m.position
), released AS (
  UPDATE ` + keys + ` k SET released = true
  FROM sent
  WHERE (SELECT EXISTS (SELECT FROM ` + keys + `)) AND k.key_hash = sent.key_hash AND k.allowed = sent.position AND NOT k.released
)
SELECT pg_catalog.count(*) FROM sent`, []any{"{" + query.Numbers(positions) + "}", query.Array(ids)}
}

// sent deletes sent rows, or keeps them. Keys that waited for one of the rows are
// released. It returns how many rows matched.
func (t queueTx) sent(sent []outboxtable.Settled, keep bool) (n int, err error) {
	if t.sql.Kind == schema.PostgreSQL {
		text, args := sentPostgreSQL(t.sql, sent, keep)
		_, err := query.One(t.Query, []any{&n}, text, args...)
		return n, err
	}
	all, ids := make([]int64, len(sent)), map[int64]string{}
	for i, s := range sent {
		all[i], ids[s.Position] = s.Position, s.Message.ID
	}
	table, keyTable := t.sql.Table(schema.OutboxMessages), t.sql.Table(schema.OutboxKeys)
	var (
		gone []int64
		keys = map[int64][]byte{}
		each []any
		held bool // some keys are
	)
	err = t.Query(func(rows *sql.Rows) error {
		var (
			position int64
			id       string
			key      []byte
		)
		err := rows.Scan(&position, query.Encoded(&id), &key, &held)
		if id == ids[position] {
			gone = append(gone, position)
			keys[position], each = key, append(each, key)
		}
		return err
	}, "SELECT position, event_id, key_hash, EXISTS (SELECT 1 FROM "+keyTable+") FROM "+table+" WHERE position IN ("+query.Numbers(all)+") AND state <> 'sent' ORDER BY position"+t.sql.ForUpdate())
	if err != nil || len(gone) == 0 {
		return 0, err
	}
	if keep {
		err = t.execAt("UPDATE "+table+" SET state = 'sent', due_at = NULL, sent_at = "+t.sql.Now(), gone)
	} else {
		err = t.execAt("DELETE FROM "+table, gone)
	}
	if err != nil || !held {
		return len(gone), err
	}
	waiting, err := query.Column[int64](t.Query, "SELECT allowed FROM "+keyTable+" WHERE key_hash IN ("+sqltext.Marks(len(each))+") AND allowed IN ("+query.Numbers(gone)+") ORDER BY key_hash", each...)
	for _, position := range waiting {
		if err == nil {
			err = t.releaseKeys([]any{keys[position], position})
		}
	}
	return len(gone), err
}

// notSent records the results of rows that were not sent, if the relay still has
// their lane. It returns how many it recorded.
func (t queueTx) notSent(settled []outboxtable.Settled) (n int, err error) {
	ours, errors, err := t.lockNotSent(settled)
	if err == nil {
		err = t.changeKeys(ours)
	}
	if err != nil {
		return 0, err
	}
	d, rows := t.sql, make([][]any, len(ours))
	for i, s := range ours {
		all, err := sqlvalue.DecodeErrors(errors[s.Position])
		if err != nil { // another program wrote them; that must not hold up the other rows
			all = []string{errors[s.Position]}
		}
		failed := 0
		if s.Err != "" {
			all, failed = newestErrors(append(all, s.Err)), 1
		}
		state, next := "scheduled", d.Duration(s.Next)
		switch {
		case s.Dead:
			state, next = "dead", nil
		case holdsKey(s):
			state, next = "held", nil
		}
		rows[i] = []any{state, sqlvalue.EncodeErrors(all), failed, next, s.Position}
	}
	return len(ours), t.sql.ExecEach(t, "UPDATE "+t.sql.Table(schema.OutboxMessages)+" SET state = ?, errors = ?, attempts = attempts + ?, due_at = "+d.Later(), "WHERE position = ?", rows)
}

// lockNotSent returns the results whose rows are still waiting in a lane of the relay, and
// the rows' stored errors by position. It locks keys before their rows, as Wake does, so
// that the two can't deadlock.
func (t queueTx) lockNotSent(settled []outboxtable.Settled) (ours []outboxtable.Settled, errors map[int64]string, err error) {
	var (
		d         = t.sql
		positions []int64
		lanes     []outboxtable.Lane
		keys      []any
	)
	for _, s := range settled {
		positions, lanes, keys = append(positions, s.Position), append(lanes, s.Lane), append(keys, sqlvalue.HashKey(s.Message.OrderingKey))
	}
	leased, err := t.lockLeases(lanes, true)
	if err != nil || len(leased) == 0 {
		return nil, nil, err
	}
	among, args := d.KeyIn(keys)
	if _, err := query.Column[int64](t.Query, "SELECT allowed FROM "+t.sql.Table(schema.OutboxKeys)+" WHERE "+among+" ORDER BY key_hash"+d.ForUpdate(), args...); err != nil {
		return nil, nil, err
	}
	ids, errors := map[int64]string{}, map[int64]string{}
	among, args = d.In("position", positions)
	err = t.Query(func(rows *sql.Rows) error {
		var (
			position   int64
			id, stored string
		)
		err := rows.Scan(&position, &id, &stored)
		ids[position], errors[position] = readable(id), stored
		return err
	}, "SELECT position, event_id, errors FROM "+t.sql.Table(schema.OutboxMessages)+" WHERE "+among+" AND state = 'waiting' ORDER BY position"+d.ForUpdate(), args...)
	for _, s := range settled {
		if id, waiting := ids[s.Position]; waiting && id == s.Message.ID && slices.Contains(leased, s.Lane) {
			ours = append(ours, s)
		}
	}
	return ours, errors, err
}

// newestErrors returns the last errors, as many as every database can take.
// RelayConfig.MaxAttempts has no limit, and earlier releases stored the texts whole.
func newestErrors(all []string) []string {
	all, size := plain.CutAll(all), 0
	for i, text := range slices.Backward(all) {
		size += len(sqlvalue.EncodeErrors([]string{text}))
		if size > sqlsize.MinPacket/2 {
			return all[i+1:]
		}
	}
	return all
}

func holdsKey(s outboxtable.Settled) bool { return s.Hold && s.Message.OrderingKey != "" }

// changeKeys holds the keys of rows that were not sent, or releases them. It does so in
// rounds with one row of each key, because one statement can't change a key twice.
func (t queueTx) changeKeys(settled []outboxtable.Settled) error {
	for len(settled) > 0 {
		var (
			hold, release [][]any
			later         []outboxtable.Settled
			seen          = map[string]bool{}
		)
		for _, s := range settled {
			key := sqlvalue.HashKeyOrNil(s.Message.OrderingKey)
			switch {
			case key == nil:
			case seen[s.Message.OrderingKey]:
				later = append(later, s)
			case s.Hold && s.Dead:
				hold = append(hold, []any{key, s.Lane.Number, s.Position, true, nil})
			case s.Hold:
				hold = append(hold, []any{key, s.Lane.Number, s.Position, false, t.sql.Duration(s.Next)})
			case s.Dead:
				release = append(release, []any{key, s.Position})
			}
			seen[s.Message.OrderingKey] = true
		}
		if err := t.holdKeys(hold...); err != nil {
			return err
		}
		if err := t.releaseKeys(release...); err != nil {
			return err
		}
		settled = later
	}
	return nil
}

// holdKeys holds back the later rows of keys: until the next attempt, or, if the row is
// dead, until a person has decided. Each list has the key, its lane, the row's position,
// whether it is dead, and the time until its next attempt.
func (t queueTx) holdKeys(lists ...[]any) error {
	d := t.sql
	as, old, values := " AS k", "k.", "VALUES (?, ?, ?, ?, "+d.Later()+")"
	switch d.Kind {
	case schema.PostgreSQL:
		values = "SELECT ?, ?, ?, ?, " + d.Later()
	case schema.MariaDB:
		as, old = "", ""
	}
	dead, allowed := d.NewValue("dead"), d.NewValue("allowed")
	// MariaDB assigns one column after the other, and later ones see the new values.
	return t.sql.ExecEach(t, "INSERT INTO "+t.sql.Table(schema.OutboxKeys)+as+" (key_hash, lane, allowed, dead, due_at) "+values, d.OnConflict("key_hash")+
		"due_at = CASE WHEN "+dead+" THEN "+old+"due_at ELSE "+d.NewValue("due_at")+" END"+
		", released = "+dead+" AND ("+old+"released OR "+old+"allowed = "+allowed+")"+
		", allowed = CASE WHEN "+old+"allowed < "+allowed+" THEN "+old+"allowed ELSE "+allowed+" END"+
		", dead = "+old+"dead OR "+dead, lists)
}

// releaseKeys lets keys go on if they wait for a certain row. Each list has the key and
// the row's position.
func (t queueTx) releaseKeys(lists ...[]any) error {
	return t.sql.ExecEach(t, "UPDATE "+t.sql.Table(schema.OutboxKeys)+" SET released = TRUE", "WHERE key_hash = ? AND allowed = ?", lists)
}

// ReleaseKey lets an ordering key go on if it waits for the row at a position. Call it in the
// transaction that deletes the row.
func ReleaseKey(tx query.Tx, d query.Dialect, keyHash []byte, position int64) error {
	return queueTx{tx, d}.releaseKeys([]any{keyHash, position})
}

// Clean implements outboxtable.Queue.
func (q Queue) Clean(ctx context.Context, keep time.Duration, limit int) (deleted int, more bool, err error) {
	d, table := q.sql, q.sql.Table(schema.OutboxMessages)
	before := sqltext.Once(d.Kind, d.Later())
	err = q.own(ctx, "delete old sent messages", func(t queueTx) error {
		old, err := query.Column[int64](t.Query, "SELECT position FROM "+table+" WHERE state = 'sent' AND sent_at < "+before+" ORDER BY sent_at LIMIT ?"+d.SkipLocked(), d.Duration(-keep), limit)
		if err != nil || len(old) == 0 {
			return err
		}
		deleted, more = len(old), len(old) == limit
		return t.execAt("DELETE FROM "+table, old)
	})
	if err != nil {
		return 0, false, err
	}
	return deleted, more, nil
}
