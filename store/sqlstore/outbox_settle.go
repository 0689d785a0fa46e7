package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/plain"
	"github.com/yekbar-go/yekbar/internal/sqlsize"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Settle implements outbox.Queue. It records all results or none: otherwise a
// second try after an error would count some as lost.
func (q outboxQueue) Settle(ctx context.Context, settled []outbox.Settled, keep bool) (lost int, err error) {
	ids := map[int64]string{}
	var notSent []outbox.Settled
	for _, s := range settled {
		if s.Sent {
			ids[s.Position] = s.Message.ID
		} else {
			notSent = append(notSent, s)
		}
	}
	err = q.own(ctx, "record the results of messages", func(t *transaction) error {
		lost = len(settled)
		if len(notSent) > 0 {
			n, err := t.notSent(notSent)
			if err != nil {
				return err
			}
			lost -= n
		}
		if len(ids) > 0 {
			n, err := t.sent(ids, keep)
			if err != nil {
				return err
			}
			lost -= n
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return lost, nil
}

// sent deletes sent rows, or keeps them. ids has their message IDs by position. Keys
// that waited for one of the rows are released. It returns how many rows matched.
func (t *transaction) sent(ids map[int64]string, keep bool) (n int, err error) {
	all := make([]int64, 0, len(ids))
	for p := range ids {
		all = append(all, p)
	}
	table, keyTable := t.store.table(schema.OutboxMessages), t.store.table(schema.OutboxKeys)
	var (
		gone []int64
		keys = map[int64][]byte{}
		each []any
		held bool // some keys are
	)
	err = t.query(func(rows *sql.Rows) error {
		var (
			position int64
			id       string
			key      []byte
		)
		err := rows.Scan(&position, encoded{&id}, &key, &held)
		if id == ids[position] {
			gone = append(gone, position)
			keys[position], each = key, append(each, key)
		}
		return err
	}, "SELECT position, event_id, key_hash, EXISTS (SELECT 1 FROM "+keyTable+") FROM "+table+" WHERE position IN ("+numbers(all)+") AND state <> 'sent' ORDER BY position"+t.store.dialect.forUpdate())
	if err != nil || len(gone) == 0 {
		return 0, err
	}
	in := " WHERE position IN (" + numbers(gone) + ")"
	if keep {
		err = t.exec("UPDATE " + table + " SET state = 'sent', due_at = NULL, sent_at = " + t.store.dialect.now() + in)
	} else {
		err = t.exec("DELETE FROM " + table + in)
	}
	if err != nil || !held {
		return len(gone), err
	}
	waiting, err := t.positionsOf("SELECT allowed FROM "+keyTable+" WHERE key_hash IN ("+marks(len(each))+") AND allowed IN ("+numbers(gone)+") ORDER BY key_hash", each...)
	for _, position := range waiting {
		if err == nil {
			err = t.releaseKey(keys[position], position)
		}
	}
	return len(gone), err
}

// notSent records the results of rows that were not sent, if the relay still has
// their lane. It returns how many it recorded. It locks keys before their rows, as
// Wake does, so that the two can't deadlock.
func (t *transaction) notSent(settled []outbox.Settled) (n int, err error) {
	d, table := t.store.dialect, t.store.table(schema.OutboxMessages)
	var (
		positions []int64
		lanes     []int
		keys      []any
	)
	for _, s := range settled {
		positions, lanes, keys = append(positions, s.Position), append(lanes, s.Lane.Number), append(keys, schema.HashKey(s.Message.OrderingKey))
	}
	tokens, err := t.lockLeases(" AND lane IN (" + numbers(lanes) + ")")
	if err != nil || len(tokens) == 0 {
		return 0, err
	}
	_, err = t.positionsOf("SELECT allowed FROM "+t.store.table(schema.OutboxKeys)+" WHERE key_hash IN ("+marks(len(keys))+") ORDER BY key_hash"+d.forUpdate(), keys...)
	if err != nil {
		return 0, err
	}
	type found struct{ id, errors string }
	waiting := map[int64]found{}
	err = t.query(func(rows *sql.Rows) error {
		var (
			position int64
			f        found
		)
		err := rows.Scan(&position, encoded{&f.id}, &f.errors)
		waiting[position] = f
		return err
	}, "SELECT position, event_id, errors FROM "+table+" WHERE position IN ("+numbers(positions)+") AND state = 'waiting' ORDER BY position"+d.forUpdate())
	for _, s := range settled {
		if err != nil {
			return 0, err
		}
		token, leased := tokens[s.Lane.Number]
		if f, ok := waiting[s.Position]; ok && leased && token == s.Lane.Token && f.id == s.Message.ID {
			n++
			err = t.notSentRow(s, f.errors)
		}
	}
	return n, err
}

// newestErrors returns the last errors, as many as every database can take.
// RelayConfig.MaxAttempts has no limit, and earlier releases stored the texts whole.
func newestErrors(all []string) []string {
	all, size := plain.CutAll(all), 0
	for i, text := range slices.Backward(all) {
		if size += len(schema.EncodeErrors([]string{text})); size > sqlsize.MinPacket/2 {
			return all[i+1:]
		}
	}
	return all
}

// notSentRow records the result of one row, which is locked. errors are its earlier
// ones.
func (t *transaction) notSentRow(s outbox.Settled, errors string) error {
	d, key := t.store.dialect, schema.HashKey(s.Message.OrderingKey)
	all, err := schema.DecodeErrors(errors)
	if err != nil {
		return err
	}
	failed := 0
	if s.Err != "" {
		all, failed = newestErrors(append(all, s.Err)), 1
	}
	state, due, args := "scheduled", d.later(), []any{d.duration(s.Next)}
	if hold := s.Hold && s.Message.OrderingKey != ""; hold || s.Dead {
		state, due, args = "held", "NULL", nil
		if s.Dead {
			state = "dead"
		}
		if hold {
			err = t.holdKey(key, s)
		} else {
			err = t.releaseKey(key, s.Position)
		}
		if err != nil {
			return err
		}
	}
	return t.exec("UPDATE "+t.store.table(schema.OutboxMessages)+" SET state = ?, errors = ?, attempts = attempts + ?, due_at = "+due+" WHERE position = ?",
		append(append([]any{state, schema.EncodeErrors(all), failed}, args...), s.Position)...)
}

// holdKey holds back the later rows of a key: until the next attempt, or, if the row
// is dead, until a person has decided.
func (t *transaction) holdKey(key []byte, s outbox.Settled) error {
	d := t.store.dialect
	due, args := d.later(), []any{key, s.Lane.Number, s.Position, s.Dead, d.duration(s.Next)}
	if s.Dead {
		due, args = "NULL", args[:4]
	}
	// MariaDB assigns one column after the other, and later ones see the new values.
	conflict, old, now := " ON CONFLICT (key_hash) DO UPDATE SET", "k.", func(column string) string { return "excluded." + column }
	as := " AS k"
	if d == MariaDB {
		conflict, old, as, now = " ON DUPLICATE KEY UPDATE", "", "", func(column string) string { return "VALUES(" + column + ")" }
	}
	return t.exec("INSERT INTO "+t.store.table(schema.OutboxKeys)+as+" (key_hash, lane, allowed, dead, due_at) VALUES (?, ?, ?, ?, "+due+")"+conflict+
		" due_at = CASE WHEN "+now("dead")+" THEN "+old+"due_at ELSE "+now("due_at")+" END"+
		", released = "+now("dead")+" AND ("+old+"released OR "+old+"allowed = "+now("allowed")+")"+
		", allowed = CASE WHEN "+old+"allowed < "+now("allowed")+" THEN "+old+"allowed ELSE "+now("allowed")+" END"+
		", dead = "+old+"dead OR "+now("dead"), args...)
}

// releaseKey lets a key go on if it waits for the row at this position.
func (t *transaction) releaseKey(key []byte, position int64) error {
	return t.exec("UPDATE "+t.store.table(schema.OutboxKeys)+" SET released = ? WHERE key_hash = ? AND allowed = ?", true, key, position)
}

// Clean implements outbox.Queue.
func (q outboxQueue) Clean(ctx context.Context, keep time.Duration, limit int) (deleted int, more bool, err error) {
	err = q.own(ctx, "delete old sent messages", func(t *transaction) error {
		d, table := t.store.dialect, t.store.table(schema.OutboxMessages)
		old, err := t.positionsOf("SELECT position FROM "+table+" WHERE state = 'sent' AND sent_at < "+d.later()+" ORDER BY sent_at LIMIT ?"+d.skipLocked(), d.duration(-keep), limit)
		if err != nil || len(old) == 0 {
			return err
		}
		deleted, more = len(old), len(old) == limit
		return t.exec("DELETE FROM " + table + " WHERE position IN (" + numbers(old) + ")")
	})
	if err != nil {
		return 0, false, err
	}
	return deleted, more, nil
}

// Stats implements outbox.Queue.
func (q outboxQueue) Stats(ctx context.Context) (s outbox.Stats, err error) {
	d, table := q.s.dialect, q.s.table(schema.OutboxMessages)
	count := func(state string) string { return "(SELECT COUNT(*) FROM " + table + " WHERE state = '" + state + "')" }
	first := func(state string) string {
		return "(SELECT " + d.micros("added_at") + " FROM " + table + " WHERE state = '" + state + "' ORDER BY position LIMIT 1)"
	}
	var waiting, held, now instant
	var heldRows int64
	err = q.s.read(ctx, func(rows *sql.Rows) error {
		return rows.Scan(&s.Waiting, &heldRows, &s.Scheduled, &s.Dead, &s.HeldKeys, &s.Relays, &waiting, &held, &now)
	}, "SELECT "+count("waiting")+", "+count("held")+", "+count("scheduled")+", "+count("dead")+
		", (SELECT COUNT(*) FROM "+q.s.table(schema.OutboxKeys)+"), (SELECT COUNT(*) FROM "+q.s.table(schema.OutboxRelays)+" WHERE seen_until > "+d.now()+")"+
		", "+first("waiting")+", "+first("held")+", "+d.micros(d.clock()))
	if err != nil {
		return outbox.Stats{}, fmt.Errorf("sqlstore: outbox: count messages: %w", err)
	}
	s.Waiting += heldRows
	for _, at := range []instant{waiting, held} {
		if !at.IsZero() {
			s.Oldest = max(s.Oldest, now.Sub(at.Time))
		}
	}
	return s, nil
}
