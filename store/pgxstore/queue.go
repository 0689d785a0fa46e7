package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
)

// Queue keeps a statement, and sends it together with COMMIT, which saves a round
// trip. If the handler sends another statement before, the queued one is sent first.
// If the handler plans an effect, both share a round trip. If the queued statement
// fails, the error is that of the other statement, of the effect, or of the whole
// message.
//
// In a transaction that is not the store's, Queue executes the statement at once.
func Queue(ctx context.Context, tx pgx.Tx, s yekbar.Statement) error {
	return enqueue(ctx, tx, s, false)
}

// enqueue is Queue. own tells that the statement is about Yekbar's own tables.
func enqueue(ctx context.Context, to pgx.Tx, s yekbar.Statement, own bool) error {
	if to == nil {
		return errors.New("pgxstore: Queue: the transaction is nil")
	}
	to, endUse, err := reach(to)
	if err != nil {
		return err
	}
	defer endUse()

	tx := storeTx(to)
	if tx == nil {
		if _, err := newPlan(s.SQL, false); err != nil {
			return fmt.Errorf("pgxstore: %w", err)
		}
		tag, err := to.Exec(ctx, s.SQL, s.Args...)
		if err != nil {
			return err
		}
		return enoughRows(0, s.MinRows, tag)
	}
	if err := tx.lock(); err != nil {
		return err
	}
	defer tx.mu.Unlock()
	err = tx.append(ctx, len(tx.queue), s)
	if err == nil {
		tx.queue[len(tx.queue)-1].own = own
	}
	return err
}

// reach returns the transaction or the savepoint behind tx, for a caller that bypasses the methods
// of tx. It refuses what those methods would refuse. Without an error, call endUse afterwards.
func reach(tx pgx.Tx) (target pgx.Tx, endUse func(), err error) {
	endUse = func() {}
	if j, ok := tx.(*joinedTx); ok {
		if err := j.use(); err != nil {
			return nil, nil, err
		}
		tx = j.target
		endUse = j.endUse
	}

	if sp, ok := tx.(*savepoint); ok && sp.closed {
		endUse()
		return nil, nil, pgx.ErrTxClosed
	}
	return tx, endUse, nil
}

// append puts a statement into the queue. The caller holds mu, or nobody else has
// the transaction.
func (tx *handlerTx) append(ctx context.Context, index int, s yekbar.Statement) error {
	s, err := rewrite(ctx, tx.conn, s)
	if err == nil {
		_, err = tx.allow(s.SQL, false /* canChange */)
	}
	if err != nil {
		return err
	}
	q, err := tx.t.store.newQueued(index, s)
	if err == nil {
		tx.queue = append(tx.queue, q)
	}
	return err
}

// rewrite applies pgx.NamedArgs and other query rewriters.
func rewrite(ctx context.Context, conn *pgx.Conn, s yekbar.Statement) (yekbar.Statement, error) {
	for len(s.Args) > 0 {
		r, ok := s.Args[0].(pgx.QueryRewriter)
		if !ok {
			break
		}
		var err error
		if s.SQL, s.Args, err = r.RewriteQuery(ctx, conn, s.SQL, s.Args[1:]); err != nil {
			return s, fmt.Errorf("pgxstore: rewrite a statement: %w", err)
		}
	}
	return s, nil
}

// flush sends the queue.
func (tx *handlerTx) flush(ctx context.Context) error {
	if len(tx.queue) == 0 {
		return nil
	}

	trip, queue := tx.tripWithQueue(ctx)
	trip.send(ctx)
	err := readQueue(trip, queue)
	if closeErr := trip.close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return tx.queueFailed(err)
	}
	tx.observe(queuedStatements, nil)
	return nil
}

// tripWithQueue moves the queued statements into a new round trip.
func (tx *handlerTx) tripWithQueue(ctx context.Context) (*roundTrip, []queued) {
	queue := tx.queue
	tx.queue = nil

	trip := tx.t.newRoundTrip()
	for _, q := range queue {
		trip.addQueued(ctx, q)
	}
	return trip, queue
}

// readQueue reads the answers to queued statements, up to the first error.
func readQueue(trip *roundTrip, queue []queued) error {
	for _, q := range queue {
		if err := q.read(trip); err != nil {
			return err
		}
	}
	return nil
}

// queueFailed notes the failure of a queued statement, after its round trip is closed.
func (tx *handlerTx) queueFailed(cause error) error {
	tx.observe(queuedStatements, cause)

	err := &queueError{cause}
	if tx.failure == nil {
		// The transaction is still usable: an argument could not be encoded,
		// or too few rows changed. But a statement that the handler relied
		// on had no effect.
		tx.unforgivable = err
	}
	return err
}

// queuedStatements names the queue in errors.
const queuedStatements = "queued statements"

// A queueError is the failure of a queued statement. The call that has sent the queue returns it.
// If that call is one of the store, such as PlanEffect, it must not take the error for its own:
// the handler's mistake would pass for an outage, or for a damaged table of Yekbar.
type queueError struct{ cause error }

func (e *queueError) Error() string { return "pgxstore: " + queuedStatements + ": " + e.cause.Error() }
func (e *queueError) Unwrap() error { return e.cause }

func isQueueError(err error) bool { return errors.As(err, new(*queueError)) }

// A queued is a statement that waits to be sent. The server checks MinRows if it
// can. Otherwise the store compares the command tag.
type queued struct {
	*plan
	index   int // among the statements of its message
	args    []any
	minRows int
	own     bool // it is about Yekbar's own tables, and not the handler's
	yields  bool // it is failIfLate
}

func (s *backend) newQueued(index int, st yekbar.Statement) (queued, error) {
	p, err := s.plan(st.SQL, st.MinRows > 0)
	if err != nil {
		return queued{}, fmt.Errorf("pgxstore: statement %d: %w", index, err)
	}
	q := queued{plan: p, index: index, args: st.Args, minRows: st.MinRows}
	if p.checked {
		q.args = append(slices.Clip(q.args), int64(st.MinRows))
	}
	return q, nil
}

// checkedByTag reports whether the store checks MinRows, by the command tag.
func (q queued) checkedByTag() bool { return q.minRows > 0 && !q.checked }

// read reads the answer to the statement.
func (q queued) read(trip *roundTrip) error {
	tag, err := trip.tag()
	if err != nil {
		err = q.rowsError(err)
		if mayBeStale(err) {
			q.described.Store(nil)
			trip.t.stalePrepared = true
		}
		if q.yields {
			return lateError(err)
		}
		if q.own {
			return ownError(err)
		}
		return err
	}
	if q.checked {
		return nil
	}
	return enoughRows(q.index, q.minRows, tag)
}

func enoughRows(index, minRows int, tag pgconn.CommandTag) error {
	if n := tag.RowsAffected(); n < int64(minRows) {
		return &yekbar.RowsError{Index: index, MinRows: minRows, Rows: int(n)}
	}
	return nil
}

// rowsError returns a *yekbar.RowsError if err comes from the server's check of
// MinRows. It returns any other err unchanged.
func (q queued) rowsError(err error) error {
	pgErr := (*pgconn.PgError)(nil)
	if !q.checked || !errors.As(err, &pgErr) || pgErr.Code != invalidTextRepresentation {
		return err
	}
	_, rest, ok := strings.Cut(pgErr.Message, minRowsMark)
	if !ok {
		return err
	}
	digits := strings.IndexFunc(rest, func(r rune) bool { return r < '0' || r > '9' })
	if digits < 0 {
		digits = len(rest)
	}
	rows, convErr := strconv.Atoi(rest[:digits])
	if convErr != nil {
		rows = -1
	}
	return &yekbar.RowsError{Index: q.index, MinRows: q.minRows, Rows: rows}
}
