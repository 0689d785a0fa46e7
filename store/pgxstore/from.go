package pgxstore

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/internal/run/handlertx"
)

// From lets a repository that is built once use the transaction of the handler that calls it:
//
//	_, err := pgxstore.From(ctx, r.pool).Exec(ctx, "UPDATE stock SET …")
//
// pool must be the same pool that the store has. A statement runs:
//
//   - in the transaction, with the context of a handler, of a request under httpkey, of an
//     effect's ThenFunc, or of InTx. [Querier] lists how that differs from a pool.
//   - on the pool, with any other context, with yekbar.Outside(ctx), or if the handler's store
//     has another pool.
//
// If that other pool leads to the same database, a statement that writes fails with
// yekbar.ErrOutside. So does a transaction, unless it or that pool is read-only. The guard
// of a pool to another database refuses a write too.
//
// After the handler has returned, its context and its result of From fail with
// yekbar.ErrTxDone, also through context.WithoutCancel. A yekbar.StatementHandler has no
// transaction yet, so it fails with yekbar.ErrOutside.
func From(ctx context.Context, pool *pgxpool.Pool) Querier { return Querier{ctx, pool} }

// Joining is [From] for repositories that take an interface. Give it to them once, in place of
// the pool. Each statement's context decides where it runs, so they must pass on the handler's.
//
// With go-transaction-manager, also give it to NewDefaultFactory. Do then sets a savepoint.
func Joining(pool *pgxpool.Pool) Querier { return From(context.Background(), pool) }

// A Querier sends statements to a handler's transaction or to a pool; see [From] and [Joining].
// It fits interfaces such as sqlc's DBTX, and is safe for concurrent use.
//
// In a handler, Begin sets a savepoint, Commit releases it, and Rollback returns to it. Nothing
// is committed before the handler has returned. Locks, SET LOCAL, temporary tables and deferred
// constraints last until then. Unlike on a pool, the attempt fails in these cases:
//
//   - A statement fails, and no Rollback undoes it.
//   - A statement is sent while rows are open, also by another goroutine.
//   - A transaction from Begin is left open, or its Commit fails.
//   - The Querier is used beside such a transaction, which is then rolled back. That would
//     undo the other statements too.
type Querier struct {
	from context.Context
	pool *pgxpool.Pool
}

// Exec is like that of the pool.
func (q Querier) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	ctx, to, err := q.target(ctx, sql)
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	return to.Exec(ctx, sql, args...)
}

// Query is like that of the pool.
func (q Querier) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	ctx, to, err := q.target(ctx, sql)
	if err != nil {
		return failedRows{err}, err
	}
	return to.Query(ctx, sql, args...)
}

// QueryRow is like that of the pool.
func (q Querier) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	ctx, to, err := q.target(ctx, sql)
	if err != nil {
		return failedRows{err}
	}
	return to.QueryRow(ctx, sql, args...)
}

// SendBatch is like that of the pool.
func (q Querier) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	ctx, to, err := q.target(ctx, textOfBatch(b))
	if err != nil {
		return pgx.FailedBatchResults(b, err)
	}
	return to.SendBatch(ctx, b)
}

// CopyFrom is like that of the pool.
func (q Querier) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, src pgx.CopyFromSource) (int64, error) {
	ctx, to, err := q.target(ctx, "COPY")
	if err != nil {
		return 0, err
	}
	return to.CopyFrom(ctx, table, columns, src)
}

// Begin is like that of the pool. In a handler it sets a savepoint.
func (q Querier) Begin(ctx context.Context) (pgx.Tx, error) { return q.BeginTx(ctx, pgx.TxOptions{}) }

// BeginTx is like that of the pool. In a handler it sets a savepoint. There it refuses an
// isolation level above the transaction's, pgx.ReadOnly, BeginQuery and CommitQuery.
func (q Querier) BeginTx(ctx context.Context, o pgx.TxOptions) (pgx.Tx, error) {
	ctx, to, err := q.target(ctx, textOfBegin(o))
	if err != nil {
		return nil, err
	}
	return to.BeginTx(ctx, o)
}

// A target is a pool or an *access.
type target interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// target returns where a statement runs. Its text matters only on a second pool.
func (q Querier) target(ctx context.Context, text string) (context.Context, target, error) {
	ctx, joined, err := handlertx.Join(ctx, q.from, q.pool)
	if a, ok := joined.(*access); ok {
		return ctx, a, nil
	}
	if err == nil {
		err = handlertx.CheckOtherPool(ctx, q.from, q.pool, q.askPool, text)
	}
	return ctx, q.pool, err
}

func (q Querier) askPool(ctx context.Context, query string) (rows [][]string, err error) {
	err = q.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) (err error) {
		rows, err = catalogOf{conn.Conn()}.AskCatalog(ctx, query)
		return err
	})
	return rows, err
}

// textOfBatch joins the statements of a batch. The line break ends a comment.
func textOfBatch(b *pgx.Batch) string {
	var text strings.Builder
	for _, queued := range b.QueuedQueries {
		text.WriteString(queued.SQL)
		text.WriteString("\n;")
	}
	return text.String()
}

// textOfBegin returns a statement that says whether a transaction may write.
func textOfBegin(o pgx.TxOptions) string {
	if o.BeginQuery != "" {
		return o.BeginQuery
	}
	return "BEGIN " + string(o.AccessMode)
}
