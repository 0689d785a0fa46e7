package sqlbroker

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A kind says which method of a delivery has asked for an operation.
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

// settle does op to each delivery. It returns ErrLost, by index, for the deliveries whose lease was
// not valid any more. The batcher calls it.
func (s *Source) settle(op operation, deliveries []*delivery) (lost map[int]error, err error) {
	// The statement serves several callers, so none of their contexts may end it. write limits it to
	// callTimeout.
	var settled map[int64]bool
	err = s.broker.write(context.Background(), func(ctx context.Context) (err error) {
		settled, err = s.settleOnce(ctx, op, deliveries)
		return err
	})
	if err != nil {
		return nil, problem(err, "acknowledging or giving back %d deliveries of the queue %q", len(deliveries), s.config.Queue)
	}

	isDueAgain := op.kind == nack && op.delay == 0
	freesNextOfKey := op.kind == ack && s.config.ByKey
	if isDueAgain || freesNextOfKey {
		s.broker.Nudge(s.config.Queue)
	}

	lost = map[int]error{}
	for i, d := range deliveries {
		if !settled[d.row.position] {
			lost[i] = broker.ErrLost
		}
	}
	return lost, nil
}

// settleOnce does op to the deliveries whose lease is valid by the database's clock. It returns
// their positions, which mean nothing after an error.
func (s *Source) settleOnce(ctx context.Context, op operation, deliveries []*delivery) (map[int64]bool, error) {
	b := s.broker
	change, changeArgs := s.changeStatement(op)
	leased, leasedArgs := s.leasedCondition(deliveries)
	settled := map[int64]bool{}

	// PostgreSQL and SQLite return the rows that they have changed.
	if b.dialect != schema.MariaDB {
		err := b.query(ctx, b.db, addPositionTo(settled), change+leased+" RETURNING position", slices.Concat(changeArgs, leasedArgs)...)
		return settled, err
	}

	// MariaDB only counts them. For one delivery that is enough.
	if len(deliveries) == 1 {
		changed, err := b.exec(ctx, b.db, change+leased, slices.Concat(changeArgs, leasedArgs)...)
		settled[deliveries[0].row.position] = changed == 1
		return settled, err
	}

	// For several deliveries, a transaction first finds and locks the rows with a valid lease.
	err := b.inTx(ctx, func(tx *sql.Tx) error {
		err := b.query(ctx, tx, addPositionTo(settled), "SELECT position FROM "+b.table+leased+" FOR UPDATE", leasedArgs...)
		if err != nil || len(settled) == 0 {
			return err
		}

		// The rows are locked, so they can be changed even if a lease ends now.
		args := slices.Clone(changeArgs)
		for position := range settled {
			args = append(args, position)
		}
		_, err = b.exec(ctx, tx, change+" WHERE position IN ("+sqltext.Marks(len(settled))+")", args...)
		return err
	})
	return settled, err
}

// addPositionTo returns a function that scans a position and adds it to set.
func addPositionTo(set map[int64]bool) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		var position int64
		err := rows.Scan(&position)
		set[position] = true
		return err
	}
}

// leasedCondition returns the WHERE clause for the rows that these deliveries still have.
func (s *Source) leasedCondition(deliveries []*delivery) (text string, args []any) {
	// A lease ID ends with its row's position, so it can't match another row of the list.
	list, padded := inList(len(deliveries))
	text = " WHERE position IN " + list + " AND lease IN " + list + " AND due_at > " + sqltext.Now(s.broker.dialect)

	// args has the positions, and then the lease IDs. The last delivery fills the spare placeholders.
	args = make([]any, 2*padded)
	for i := range padded {
		d := deliveries[min(i, len(deliveries)-1)]
		args[i] = d.row.position
		args[padded+i] = d.leaseID
	}
	return text, args
}

// changeStatement returns the beginning of the statement for op, without its
// condition.
func (s *Source) changeStatement(op operation) (text string, args []any) {
	dialect := s.broker.dialect
	update := "UPDATE " + s.broker.table + " SET "

	switch op.kind {
	case nack:
		return update + "lease = NULL, due_at = " + sqltext.Later(dialect), []any{sqltext.DurationUp(dialect, op.delay)}
	case extend:
		return update + "due_at = " + sqltext.Later(dialect), []any{sqltext.DurationUp(dialect, s.config.Lease)}
	}

	// An acknowledged row stays only if Rewind may need it.
	if s.config.Keep > 0 {
		return update + "lease = NULL, acknowledged_at = " + sqltext.Now(dialect), nil
	}
	return "DELETE FROM " + s.broker.table, nil
}

// isAcknowledged reports whether a message was acknowledged, no matter by which
// delivery.
func (s *Source) isAcknowledged(ctx context.Context, position int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	var unacknowledged int
	err := s.broker.query(ctx, s.broker.db, func(rows *sql.Rows) error { return rows.Scan(&unacknowledged) },
		"SELECT COUNT(*) FROM "+s.broker.table+" WHERE position = ? AND acknowledged_at IS NULL", position)
	if err != nil {
		return false, problem(err, "message %d of the queue %q", position, s.config.Queue)
	}
	return unacknowledged == 0, nil
}

// giveBack ends the leases of deliveries. It is for Close, which has closed the batcher.
func (s *Source) giveBack(ctx context.Context, deliveries []*delivery) error {
	for part := range slices.Chunk(deliveries, maxSettle) {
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
