package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

const (
	// moveBatch is how many messages one transaction moves to another
	// consumer's name.
	moveBatch = 500
	// moveTries bounds the tries for one batch while workers claim messages
	// under the new name.
	moveTries = 5
)

// moveAll moves the rows of a former name to the new one, in batches. If
// several processes do so at the same time, the row of the former name is their
// lock.
func (s *backend) moveAll(ctx context.Context, former, name string) error {
	moves := []func(*transaction, string, string) (int, error){(*transaction).moveClaims, (*transaction).moveAttempts, (*transaction).movePositions}
	if ok, err := s.reachesEntities(ctx); err != nil {
		return err
	} else if ok { // first: a parked message that has moved needs its entity
		moves = slices.Insert(moves, 0, (*transaction).moveEntities)
	}
	for _, move := range moves {
		for n, tries := moveBatch, 1; n == moveBatch; {
			err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
				c, err := t.lockConsumer(former)
				if err != nil {
					return false, err
				}
				if c.renamedTo != name { // another rename has begun, and moves the rest
					return false, &yekbar.RenamedError{Consumer: name, Now: cmp.Or(c.renamedTo, former)}
				}
				n, err = move(t, former, name)
				return n > 0, err
			})
			switch {
			case err == nil:
				tries = 1
			case tries == moveTries || !isMoveRace(err):
				return err
			default:
				n, tries = moveBatch, tries+1
			}
		}
	}
	return nil
}

// isMoveRace reports whether a message of the batch was claimed under the new
// name in the meantime, or two transactions waited for each other.
func isMoveRace(err error) bool {
	state, _ := sqlerror.State(err)
	return state == dberr.UniqueViolation || dberr.IsDuplicateKey(err) || errors.Is(err, yekbar.ErrTransient) || errors.Is(err, yekbar.ErrInFlight)
}

// moveClaims moves claims, and the rows that belong to them. If both names have
// claimed a message, the applied claim stays. If both or neither are applied,
// the new name's claim stays, unless only the former name has begun an effect's call:
// a repeat needs that call's key. The held message of the other claim becomes a dead
// conflict if it has another payload.
func (t *transaction) moveClaims(former, name string) (int, error) {
	ids, err := t.firstMessages(t.store.sql.claims, former)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	formerClaims, err := t.lockClaims(former, ids)
	if err != nil {
		return 0, err
	}
	newClaims, err := t.lockClaims(name, ids)
	if err != nil {
		return 0, err
	}
	var (
		dropped  []string // the former name's claim is deleted
		moved    []string // the former name's claim is moved
		replaced []string // those of moved that take the place of the new name's claim
	)
	for _, id := range ids {
		newClaim, both := newClaims[id]
		formerWins := formerClaims[id].State == yekbar.StateApplied
		if both && !formerWins && newClaim.State != yekbar.StateApplied {
			if formerWins, err = t.onlyFormerCalled(former, name, id); err != nil {
				return 0, err
			}
		}
		switch {
		case !both:
			moved = append(moved, id)
		case formerWins && newClaim.State != yekbar.StateApplied:
			replaced, moved = append(replaced, id), append(moved, id)
		default:
			dropped = append(dropped, id)
		}
	}

	formerConflicts, err := t.conflictsAmong(former, name, dropped, formerClaims, newClaims)
	if err != nil {
		return 0, err
	}
	newConflicts, err := t.conflictsAmong(name, name, replaced, newClaims, formerClaims)
	if err != nil {
		return 0, err
	}

	if err := t.deleteMessages(former, dropped, messageTables...); err != nil {
		return 0, err
	}
	if err := t.deleteMessages(name, replaced, messageTables...); err != nil {
		return 0, err
	}
	if err := t.deleteMessages(name, moved, schema.Attempts, schema.EffectCalls); err != nil {
		return 0, err
	}
	if err := t.moveMessages(former, name, moved, messageTables...); err != nil {
		return 0, err
	}

	// The conflicts come last, because a moved message may be the same conflict from an earlier
	// rename, with the same ID.
	return len(ids), t.holdConflicts(slices.Concat(formerConflicts, newConflicts))
}

func (t *transaction) onlyFormerCalled(former, name, id string) (bool, error) {
	callers, err := query.Column[string](t.Query, query.Clauses(
		"SELECT consumer_name",
		"FROM "+t.store.sql.Table(schema.EffectCalls),
		"WHERE consumer_name IN (?, ?) AND message_id = ?",
	), former, name, id)
	return slices.Equal(callers, []string{former}), err
}

// firstMessages locks the next batch, and returns its message IDs.
func (t *transaction) firstMessages(table, consumer string) ([]string, error) {
	return query.Column[string](t.Query, query.Clauses(
		"SELECT message_id",
		"FROM "+table,
		query.OfConsumer,
		"ORDER BY message_id",
		"LIMIT ?",
		t.store.sql.ForUpdate(),
	), consumer, moveBatch)
}

// messageTables are the tables of claims, and of the rows that belong to a claim, in the order
// in which they are locked. A test compares them with tables.WithClaim.
var messageTables = []string{schema.ProcessedMessages, schema.Results, schema.HeldMessages, schema.Attempts, schema.EffectCalls}

// lockClaims locks claims and returns them by message ID, without their results.
func (t *transaction) lockClaims(consumer string, ids []string) (map[string]yekbar.Claimed, error) {
	among, args := t.store.sql.Among(ids)
	claims := make(map[string]yekbar.Claimed)
	err := t.Query(func(rows *sql.Rows) error {
		var id string
		var c yekbar.Claimed
		var at query.Instant
		err := rows.Scan(&id, &c.State, &c.Fingerprint, &c.Envelope, &at)
		c.At = at.Time
		claims[id] = c
		return err
	}, query.Clauses(
		"SELECT message_id, state, fingerprint, envelope, "+t.store.sql.Micros("processed_at"),
		"FROM "+t.store.sql.claims,
		t.store.sql.ByID(),
		query.OfConsumer+" AND "+among,
		"ORDER BY message_id",
		t.store.sql.ForUpdate(),
	), append([]any{consumer}, args...)...)
	return claims, err
}

// moveAttempts moves the counted attempts of messages without a claim. If both
// names have counted attempts of a message, the new name's stay.
func (t *transaction) moveAttempts(former, name string) (int, error) {
	attempts := t.store.sql.Table(schema.Attempts)
	ids, err := t.firstMessages(attempts, former)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	among, args := t.store.sql.Among(ids)
	both, err := query.Column[string](t.Query, query.Clauses("SELECT message_id", "FROM "+attempts, query.OfConsumer+" AND "+among), append([]any{name}, args...)...)
	if err != nil {
		return 0, err
	}
	if err := t.deleteMessages(former, both, schema.Attempts); err != nil {
		return 0, err
	}
	rest := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(both, id) })
	return len(ids), t.moveMessages(former, name, rest, schema.Attempts)
}

// moveMessages gives the rows of messages another consumer's name.
func (t *transaction) moveMessages(former, name string, ids []string, tables ...string) error {
	if len(ids) == 0 {
		return nil
	}
	among, args := t.store.sql.Among(ids)
	for _, table := range tables {
		text := query.Clauses("UPDATE "+t.store.sql.Table(table), "SET consumer_name = ?", query.OfConsumer+" AND "+among)
		if err := t.Exec(text, append([]any{name, former}, args...)...); err != nil {
			return fmt.Errorf("table %s: %w", table, err)
		}
	}
	return nil
}

// movePositions moves all positions at once. If both names have a position in a
// partition, the new name's stays.
func (t *transaction) movePositions(former, name string) (int, error) {
	positions := t.store.sql.Table(schema.Positions)
	partitionsOf := query.Clauses("SELECT partition_name", "FROM "+positions, query.OfConsumer)
	newPartitions, err := query.Column[string](t.Query, partitionsOf, name)
	if err != nil {
		return 0, err
	}
	partitions, err := query.Column[string](t.Query, partitionsOf, former)
	if err != nil {
		return 0, err
	}
	for _, partition := range partitions {
		text, args := query.Clauses("UPDATE "+positions, "SET consumer_name = ?"), []any{name, former, partition}
		if slices.Contains(newPartitions, partition) {
			text, args = "DELETE FROM "+positions, args[1:]
		}
		if err := t.Exec(query.Clauses(text, query.OfConsumer+" AND partition_name = ?"), args...); err != nil {
			return 0, err
		}
	}
	return min(len(partitions), 1), nil
}
