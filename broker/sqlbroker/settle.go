package sqlbroker

import (
	"context"
	"database/sql"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A kind of operation.
type kind uint8

const (
	ack kind = iota
	nack
	extend
)

// maxSettle is how many deliveries one statement settles.
const maxSettle = 128

// An operation settles or extends deliveries. Deliveries with equal operations
// share a statement.
type operation struct {
	kind  kind
	delay time.Duration // only for nack
}

// settle does op to each delivery. It returns ErrLost, by index, for those whose
// lease was not valid any more.
func (s *Source) settle(op operation, ds []*delivery) (lost map[int]error, err error) {
	var settled map[int64]bool
	err = s.broker.write(context.Background(), func(ctx context.Context) (err error) {
		settled, err = s.settleOnce(ctx, op, ds)
		return err
	})
	if err != nil {
		return nil, problem(err, "acknowledging or giving back %d deliveries of the queue %q", len(ds), s.config.Queue)
	}
	if (op.kind == nack && op.delay == 0) || (op.kind == ack && s.config.ByKey) {
		s.broker.Nudge(s.config.Queue)
	}
	lost = map[int]error{}
	for i, d := range ds {
		if !settled[d.row.position] {
			lost[i] = broker.ErrLost
		}
	}
	return lost, nil
}

// settleOnce does op to the deliveries whose lease is valid by the database's
// clock. It returns their positions.
func (s *Source) settleOnce(ctx context.Context, op operation, ds []*delivery) (map[int64]bool, error) {
	d := s.broker.dialect
	change, args := s.changeStatement(op)
	list, n := inList(len(ds))
	leased := " WHERE position IN " + list + " AND lease IN " + list + " AND due_at > " + sqltext.Now(d)
	var positions, leaseIDs []any
	for i := range n {
		one := ds[min(i, len(ds)-1)]
		positions, leaseIDs = append(positions, one.row.position), append(leaseIDs, one.leaseID)
	}
	settled := map[int64]bool{}
	position := func(rows *sql.Rows) error {
		var p int64
		err := rows.Scan(&p)
		settled[p] = true
		return err
	}
	args = slices.Concat(args, positions, leaseIDs)
	switch {
	case d != schema.MariaDB:
		return settled, s.broker.query(ctx, s.broker.db, position, change+leased+" RETURNING position", args...)
	case len(ds) == 1:
		rows, err := s.broker.exec(ctx, s.broker.db, change+leased, args...)
		settled[ds[0].row.position] = rows == 1
		return settled, err
	}
	return settled, s.broker.inTx(ctx, func(tx *sql.Tx) error {
		clear(settled)
		if err := s.broker.query(ctx, tx, position, "SELECT position FROM "+s.broker.table+leased+" FOR UPDATE", args[len(args)-2*n:]...); err != nil || len(settled) == 0 {
			return err
		}
		// The rows are locked, so they can be changed even if a lease ends now.
		_, err := s.broker.exec(ctx, tx, change+" WHERE position IN ("+sqltext.Marks(len(settled))+")",
			append(slices.Clone(args[:len(args)-2*n]), toArgs(maps.Keys(settled))...)...)
		return err
	})
}

func toArgs(ps iter.Seq[int64]) (vs []any) {
	for p := range ps {
		vs = append(vs, p)
	}
	return vs
}

// changeStatement returns the beginning of the statement for op, without its
// condition.
func (s *Source) changeStatement(op operation) (text string, args []any) {
	d := s.broker.dialect
	update := "UPDATE " + s.broker.table + " SET "
	switch op.kind {
	case nack:
		return update + "lease = NULL, due_at = " + sqltext.Later(d), []any{sqltext.DurationUp(d, op.delay)}
	case extend:
		return update + "due_at = " + sqltext.Later(d), []any{sqltext.DurationUp(d, s.config.Lease)}
	}
	if s.config.Keep > 0 {
		return update + "lease = NULL, acknowledged_at = " + sqltext.Now(d), nil
	}
	return "DELETE FROM " + s.broker.table, nil
}

// isAcknowledged reports whether a message was acknowledged, no matter by which
// delivery.
func (s *Source) isAcknowledged(ctx context.Context, position int64) (bool, error) {
	var n int
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := s.broker.query(ctx, s.broker.db, func(rows *sql.Rows) error { return rows.Scan(&n) },
		"SELECT COUNT(*) FROM "+s.broker.table+" WHERE position = ? AND acknowledged_at IS NULL", position)
	if err != nil {
		return false, problem(err, "message %d of the queue %q", position, s.config.Queue)
	}
	return n == 0, nil
}

// giveBack ends the leases of deliveries.
func (s *Source) giveBack(ctx context.Context, ds []*delivery) error {
	for part := range slices.Chunk(ds, maxSettle) {
		err := s.broker.write(ctx, func(ctx context.Context) error {
			_, err := s.settleOnce(ctx, operation{kind: nack}, part)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// inList returns the placeholders for an IN list of n values, and their number.
// That number is rounded up to a power of two, so that there are few different
// statements and the database keeps them prepared.
func inList(n int) (list string, padded int) {
	padded = 1
	for padded < n {
		padded *= 2
	}
	return "(" + sqltext.Marks(padded) + ")", padded
}
