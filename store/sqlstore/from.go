package sqlstore

import (
	"context"
	"database/sql"
	"io"

	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/txdb"
)

// From lets a repository that is built once use the transaction of the handler that calls it:
//
//	_, err := sqlstore.From(ctx, r.db).ExecContext(ctx, "UPDATE stock SET …")
//
// db must be the same *sql.DB that the store has. A statement runs:
//
//   - in the transaction, with the context of a handler, of a request under httpkey, of an
//     effect's ThenFunc, or of InTx. [DB] lists how that differs from a pool.
//   - on db, with any other context, with yekbar.Outside(ctx), or if the handler's store has
//     another *sql.DB.
//
// If that other pool leads to the same database, a statement that writes fails with
// yekbar.ErrOutside. So does a transaction, unless it or that pool is read-only. The guard
// of a pool to another database refuses a write too.
//
// After the handler has returned, its context and its result of From fail with
// yekbar.ErrTxDone, also through context.WithoutCancel. A yekbar.StatementHandler has no
// transaction yet, so it fails with yekbar.ErrOutside.
//
// Each statement's own context counts too. So a repository that takes an interface can keep
// From(context.Background(), db), if it passes the handler's context to every statement.
func From(ctx context.Context, db *sql.DB) Querier { return Querier{ctx, db} }

// A Querier sends statements to a handler's transaction or to a pool; see [From]. It fits
// interfaces such as sqlc's DBTX, and is safe for concurrent use. It has no methods without a
// context, because these could miss the transaction.
type Querier struct {
	from context.Context
	pool *sql.DB
}

// ExecContext is like that of *sql.DB.
func (q Querier) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	ctx, db, err := q.target(ctx, query)
	if err != nil {
		return nil, err
	}
	return db.ExecContext(ctx, query, args...)
}

// QueryContext is like that of *sql.DB. In a handler, it reads all rows into memory.
func (q Querier) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	ctx, db, err := q.target(ctx, query)
	if err != nil {
		return nil, err
	}
	return db.QueryContext(ctx, query, args...)
}

// QueryRowContext is like that of *sql.DB.
func (q Querier) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	ctx, db, err := q.target(ctx, query)
	if err != nil {
		return txdb.FailedRow(err)
	}
	return db.QueryRowContext(ctx, query, args...)
}

// PrepareContext is like that of *sql.DB. The statement stays where it was prepared: one of a
// handler ends with that handler, and one of the pool never joins a transaction. The pool's
// guard refuses a handler that writes with the latter.
func (q Querier) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	ctx, db, err := q.target(ctx, query)
	if err != nil {
		return nil, err
	}
	return db.PrepareContext(ctx, query)
}

// BeginTx is like that of *sql.DB. In a handler it sets a savepoint, as with [DB].
func (q Querier) BeginTx(ctx context.Context, o *sql.TxOptions) (*sql.Tx, error) {
	begin := "BEGIN"
	if o != nil && o.ReadOnly {
		begin = "BEGIN READ ONLY"
	}

	ctx, db, err := q.target(ctx, begin)
	if err != nil {
		return nil, err
	}
	return db.BeginTx(ctx, o)
}

// DB is for libraries that need a *sql.DB, such as sqlx. It returns the pool, or in a handler a
// *sql.DB that works in its transaction, as [DB] does. The context of [From] decides, so call it for
// each use. Don't close the result.
func (q Querier) DB() (*sql.DB, error) {
	_, db, err := q.target(q.from, "")
	if err != nil {
		return nil, err
	}
	return db, nil
}

// target returns where a statement runs. Its text matters only on a second pool, and is "" if unknown.
func (q Querier) target(ctx context.Context, text string) (context.Context, *sql.DB, error) {
	ctx, joined, err := handlertx.Join(ctx, q.from, q.pool)
	if access, ok := joined.(*txdb.Access); ok {
		return ctx, access.DB, nil
	}
	if err == nil {
		err = handlertx.CheckOtherPool(ctx, q.from, q.pool, q.askPool, text)
	}
	return ctx, q.pool, err
}

func (q Querier) askPool(ctx context.Context, query string) (all [][]string, err error) {
	rows, err := q.pool.QueryContext(ctx, query)
	err = each(rows, err, func(rows *sql.Rows) error {
		columns, err := rows.Columns()
		if err != nil {
			return err
		}

		row := make([]string, len(columns))
		targets := make([]any, len(columns))
		for i := range row {
			targets[i] = textOrNull{&row[i]}
		}
		all = append(all, row)
		return rows.Scan(targets...)
	})
	return all, err
}

// A textOrNull scans any value into a string. NULL is "".
type textOrNull struct{ to *string }

func (t textOrNull) Scan(value any) error {
	var s sql.NullString
	err := s.Scan(value)
	*t.to = s.String
	return err
}

// offer calls the handler with a context in which From finds the transaction.
func (t *transaction) offer(ctx context.Context, handler func(context.Context) error) error {
	return t.call(func() error { return handlertx.Offer(ctx, t.store.db, t, handler) })
}

// Join is for handlertx.Offer.
func (t *transaction) Join(ctx context.Context) io.Closer { return t.share().Join(ctx) }
