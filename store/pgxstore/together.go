package pgxstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

// A nextRows returns the answer to the next statement of a round trip. Close the rows before the
// next call.
type nextRows func() (pgx.Rows, error)

// sendTogether sends statements of the store in one round trip, and lets read read their answers.
// In the store's own transaction, the queued statements travel in front of them. If one of those
// fails, the error is a *queueError, and read is not called.
//
// what describes the statements, for an error that read hasn't seen.
func sendTogether(ctx context.Context, to pgx.Tx, what string, ss []yekbar.Statement, read func(nextRows) error) error {
	to, endUse, err := reach(to)
	if err != nil {
		return statementError(ctx, what, err)
	}
	defer endUse()

	if tx := storeTx(to); tx != nil {
		return tx.sendAfterQueue(ctx, what, ss, read)
	}

	batch := &pgx.Batch{}
	for _, s := range ss {
		batch.Queue(s.SQL, s.Args...)
	}
	results := to.SendBatch(ctx, batch)
	err = read(results.Query)
	if closeErr := results.Close(); err == nil {
		err = statementError(ctx, what, closeErr)
	}
	return err
}

// sendAfterQueue is sendTogether for the store's own transaction.
func (tx *handlerTx) sendAfterQueue(ctx context.Context, what string, ss []yekbar.Statement, read func(nextRows) error) error {
	qs := make([]*pgx.QueuedQuery, len(ss))
	for i, s := range ss {
		qs[i] = &pgx.QueuedQuery{SQL: s.SQL}
	}
	if err := tx.useWithoutFlush(qs); err != nil {
		return statementError(ctx, what, err)
	}
	defer tx.mu.Unlock()

	trip, queue := tx.tripWithQueue(ctx)
	queueReady := trip.err == nil
	for _, s := range ss {
		trip.add(ctx, s.SQL, s.Args...)
	}

	// If one of ss can't be prepared, nothing is sent. The error then belongs to ss, and read gets it.
	if queueReady && trip.err != nil {
		queue = nil
	}
	trip.send(ctx)

	if err := readQueue(trip, queue); err != nil {
		_ = trip.close() // it repeats err
		return tx.queueFailed(err)
	}

	err := read(trip.next)
	if closeErr := trip.close(); err == nil {
		err = statementError(ctx, what, closeErr)
	}
	if err != nil && isStalePrepared(err) {
		tx.t.stalePrepared = true
	}
	tx.observe(what, err)
	return err
}
