package relayqueue

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A failed message with an ordering key holds the key: outbox_keys has a row for
// it, and Next leaves out the key's rows after the position allowed. When the
// next attempt is due, Wake lets the first row go alone. When that row was sent,
// the key is released, and Wake lets the others go.

// headTime is how long the first row of a held key has to be sent. After that Wake looks
// at the key again.
const headTime = time.Minute

// wakeLimits returns how many rows and how many keys Wake releases at once. Except on
// PostgreSQL, each key takes some round trips.
func wakeLimits(d query.Dialect) (rows, keys int) {
	if d.Kind == schema.PostgreSQL {
		return 5000, 1000
	}
	return 1000, 100
}

// Wake implements outboxtable.Queue. It begins a transaction only if something is due.
func (q Queue) Wake(ctx context.Context, lanes []outboxtable.Lane) (woken outboxtable.Woken, err error) {
	d := q.sql
	var rowsDue, keysDue bool
	inLanes, args := ofLanes(d, "lane", lanes)
	// With ORDER BY, PostgreSQL uses the index. For EXISTS it may read the whole table.
	dueRows := "SELECT position FROM " + d.Table(schema.OutboxMessages) + " WHERE state = 'scheduled' AND due_at <= " + d.Clock() + inLanes + " ORDER BY due_at LIMIT "
	dueKeys := " FROM " + d.Table(schema.OutboxKeys) + " WHERE (released" + isTrue(d) + " OR due_at <= " + d.Clock() + ")"
	// Asking for free lanes here saves an idle relay a statement.
	freeLanes := "SELECT 1 FROM " + d.Table(schema.OutboxLanes) + " WHERE " + laneIsFree(d)
	err = q.db.Read(ctx, query.Into(&rowsDue, &keysDue, &woken.FreeLanes),
		"SELECT ("+dueRows+"1) IS NOT NULL, EXISTS (SELECT 1"+dueKeys+inLanes+"), EXISTS ("+freeLanes+")", slices.Concat(args, args)...)
	if err != nil {
		return woken, fmt.Errorf("sqlstore: outbox: look for due messages: %w", err)
	}
	if rowsDue {
		err = q.own(ctx, "release scheduled messages", func(t queueTx) error {
			limit, _ := wakeLimits(d)
			positions, err := query.Column[int64](t.Query, dueRows+strconv.Itoa(limit)+d.SkipLocked(), args...)
			if err == nil {
				err = t.makeWaiting(positions)
			}
			if err == nil {
				err = t.list(lanes, positions, &woken.Rows)
			}
			return err
		})
	}
	if err == nil && keysDue {
		err = q.own(ctx, "release blocked ordering keys", func(t queueTx) error {
			keys, err := t.lockDueKeys(lanes, dueKeys)
			if err != nil {
				return err
			}
			firsts, err := t.wakeKeys(keys)
			if err == nil {
				err = t.list(lanes, firsts, &woken.Keys)
			}
			return err
		})
	}
	return woken, err
}

// execAt executes an UPDATE or a DELETE for the messages at the positions.
func (t queueTx) execAt(text string, positions []int64) error {
	if len(positions) == 0 {
		return nil
	}
	among, args := t.sql.In("position", positions)
	return t.Exec(text+" WHERE "+among, args...)
}

// makeWaiting lets rows be published.
func (t queueTx) makeWaiting(positions []int64) error {
	return t.execAt("UPDATE "+t.sql.Table(schema.OutboxMessages)+" SET due_at = NULL, state = 'waiting'", positions)
}

// list adds the rows at the positions to a list, without those of held keys.
func (t queueTx) list(lanes []outboxtable.Lane, positions []int64, to *[]*outboxtable.Row) error {
	if len(positions) == 0 {
		return nil
	}
	d := t.sql
	among, args := d.In("o.position", positions)
	return t.Query(scanListed(lanes, to), "SELECT m.position, m.lane, m.topic, m.ordering_key, m.size, "+previous(d, "")+`
FROM (SELECT `+listedColumns(d, "o")+" FROM "+d.Table(schema.OutboxMessages)+" o WHERE "+among+`) m
LEFT JOIN `+d.Table(schema.OutboxKeys)+` k ON k.key_hash = m.key_hash
WHERE k.key_hash IS NULL OR m.position <= k.allowed
ORDER BY m.position`, args...)
}

// isTrue returns what makes a condition of a boolean column.
func isTrue(d query.Dialect) string {
	if d.Kind == schema.PostgreSQL {
		return ""
	}
	return " = 1"
}

// A heldKey is a row of outbox_keys.
type heldKey struct {
	hash     []byte
	allowed  int64 // its rows up to this position may be sent
	released bool  // its first row was sent
	dead     bool  // dead rows hold it
}

// lockDueKeys locks the keys whose time has come, in those lanes whose lease still lasts.
// due has the statement's FROM and WHERE clauses.
func (t queueTx) lockDueKeys(lanes []outboxtable.Lane, due string) ([]heldKey, error) {
	leased, err := t.lockLeases(lanes, false)
	lanes = slices.DeleteFunc(slices.Clone(lanes), func(l outboxtable.Lane) bool { return l.Token != 0 && !slices.Contains(leased, l) })
	if err != nil || len(lanes) == 0 {
		return nil, err
	}
	d := t.sql
	inLanes, args := ofLanes(d, "lane", lanes)
	_, limit := wakeLimits(d)
	return query.All(t.Query, func(rows *sql.Rows) (heldKey, error) {
		var k heldKey
		err := rows.Scan(&k.hash, &k.allowed, &k.released, &k.dead)
		return k, err
	}, "SELECT key_hash, allowed, released, dead"+due+inLanes+" ORDER BY key_hash LIMIT "+strconv.Itoa(limit)+d.SkipLocked(), args...)
}

// wakeKeys lets locked keys go on. It returns the first waiting row of each.
func (t queueTx) wakeKeys(keys []heldKey) (firsts []int64, err error) {
	var all, dead [][]any
	released := 0
	for _, k := range keys {
		all = append(all, []any{k.hash})
		if k.dead {
			dead = append(dead, []any{k.hash, k.allowed})
		}
		if k.released {
			released++
		}
	}

	// The key has gone on past the dead rows before its allowed position, so they hold nothing.
	firstDead, err := t.rowsOfKeys("state = 'dead' AND position >= ? ORDER BY position LIMIT 1", dead)
	if err != nil {
		return nil, err
	}
	d, search := t.sql, make([][]any, len(keys))
	share, _ := wakeLimits(d)
	share /= max(released, 1) // of rows, for each released key
	for i, k := range keys {
		end, limit := int64(math.MaxInt64), 1
		if first := firstDead[string(k.hash)]; first != nil { // no row after it may go
			end = first[0]
		}
		if k.released {
			limit = share
		}
		search[i] = []any{k.hash, end, limit}
	}
	held, err := t.rowsOfKeys("state = 'held' AND position < ? ORDER BY position LIMIT ?"+d.ForUpdate(), search)
	if err == nil {
		err = t.makeWaiting(allPositions(held))
	}
	if err == nil {
		err = t.advanceKeys(keys, held, firstDead, share)
	}
	if err != nil {
		return nil, err
	}
	waiting, err := t.rowsOfKeys("state = 'waiting' ORDER BY position LIMIT 1", all)
	return allPositions(waiting), err
}

// advanceKeys records up to which position the rows of each key may be published. woken
// are its rows that were just made waiting. A key that has no more held rows is deleted,
// or waits for a person if a dead row holds it.
func (t queueTx) advanceKeys(keys []heldKey, woken, firstDead map[string][]int64, share int) error {
	var (
		d, table   = t.sql, t.sql.Table(schema.OutboxKeys)
		goOn, wait [][]any
		done       []any
	)
	for _, k := range keys {
		switch rows, dead := woken[string(k.hash)], firstDead[string(k.hash)]; {
		case len(rows) > 0 && (!k.released || len(rows) == share):
			goOn = append(goOn, []any{slices.Max(rows), d.Duration(headTime), k.hash})
		case dead != nil:
			wait = append(wait, []any{dead[0], k.hash})
		default:
			done = append(done, k.hash)
		}
	}
	err := t.sql.ExecEach(t, "UPDATE "+table+" SET allowed = ?, due_at = "+d.Later(), "WHERE key_hash = ?", goOn)
	if err == nil {
		err = t.sql.ExecEach(t, "UPDATE "+table+" SET allowed = ?, due_at = NULL, released = FALSE", "WHERE key_hash = ?", wait)
	}
	if err != nil || len(done) == 0 {
		return err
	}
	atOnce := len(done)
	if d.Kind == schema.MariaDB { // for a list it may read the whole table, and wait for the keys of other relays
		atOnce = 1
	}
	for some := range slices.Chunk(done, atOnce) {
		among, args := d.KeyIn(some)
		if err := t.Exec("DELETE FROM "+table+" WHERE "+among, args...); err != nil {
			return err
		}
	}
	return nil
}

// rowsOfKeys returns the positions of the messages that match a condition, by key. Each
// list has a key, and the condition's arguments.
func (t queueTx) rowsOfKeys(condition string, lists [][]any) (map[string][]int64, error) {
	byKey := map[string][]int64{}
	return byKey, t.sql.QueryEach(t, func(rows *sql.Rows) error {
		var (
			key      []byte
			position int64
		)
		err := rows.Scan(&key, &position)
		byKey[string(key)] = append(byKey[string(key)], position)
		return err
	}, "SELECT key_hash, position FROM "+t.sql.Table(schema.OutboxMessages)+" WHERE key_hash = ? AND "+condition, lists)
}

func allPositions(byKey map[string][]int64) []int64 {
	return slices.Concat(slices.Collect(maps.Values(byKey))...)
}
