package sqlite

import (
	"context"
	"database/sql"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A repository is built once, and writes the rows of all handlers.
type repository struct {
	db       *sql.DB
	calls    atomic.Int64
	previous atomic.Pointer[context.Context]
}

// insert writes through tx and through sqlstore.From, in turns. It also writes as a goroutine
// that the previous handler has left behind. If that is committed, the table has a row too many.
func (r *repository) insert(ctx context.Context, tx *sql.Tx, name string) (err error) {
	const text = "INSERT INTO changes (name) VALUES (?)"
	if previous := r.previous.Swap(&ctx); previous != nil && (*previous).Err() != nil {
		late := context.WithoutCancel(*previous)
		_, _ = sqlstore.From(late, r.db).ExecContext(late, text, name)
	}
	if r.calls.Add(1)%2 == 0 {
		_, err = tx.ExecContext(ctx, text, name)
	} else {
		_, err = sqlstore.From(ctx, r.db).ExecContext(ctx, text, name)
	}
	return err
}
