// Package relayqueue is the outbox's queue in SQL tables, as relays and operators see it.
//
// A relay leases lanes (lease.go), lists their messages (list.go), and records the results of
// publishing them (settle.go). Scheduled and failed messages return when they are due (wake.go).
// Operators count messages (survey.go) and change them (operator.go).
//
// Package sqlstore adds the messages, because that happens in a user's transaction.
package relayqueue

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A Queue is a store's table of outgoing messages.
type Queue struct {
	db   query.DB
	sql  query.Dialect
	bell *outboxtable.Bell
}

var (
	_ outboxtable.Queue = Queue{}
	_ outboxtable.Queue = Queue{}
	_ outboxtable.Queue = Queue{}
)

// New returns the queue in a store's tables. It rings bell after each change by an operator.
func New(db query.DB, d query.Dialect, bell *outboxtable.Bell) Queue {
	return Queue{db, d, bell}
}

// A queueTx is a transaction in the tables of the queue.
type queueTx struct {
	query.Tx
	sql query.Dialect
}

// own runs fn in a transaction. what describes it in errors.
func (q Queue) own(ctx context.Context, what string, fn func(queueTx) error) error {
	err := q.db.Write(ctx, func(tx query.Tx) error { return fn(queueTx{tx, q.sql}) })
	if err != nil {
		return fmt.Errorf("sqlstore: outbox: %s: %w", what, err)
	}
	return nil
}
