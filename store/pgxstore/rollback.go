package pgxstore

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
)

// rollback ends the transaction. It returns nil if nothing of it is stored, and
// an error if the handler had committed it.
func (t *transaction) rollback(ctx context.Context) error {
	if t.ended {
		return nil
	}
	t.ended = true

	conn := t.conn.Conn()
	if conn.IsClosed() {
		t.abandonBeforeCommit()
		return nil
	}
	if conn.PgConn().TxStatus() == txIdle {
		return nil // the server has rolled back already
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	status, err := rollbackAndAsk(ctx, conn.PgConn(), t.claimer.xid)
	if err != nil {
		// The server rolls back a transaction whose connection is closed.
		t.abandonBeforeCommit()
		return nil
	}

	// If the handler has committed and begun another transaction, ROLLBACK undid only the
	// second transaction.
	if status == "committed" {
		return &yekbar.BoundaryError{What: outsideTx, Escaped: true}
	}
	return nil
}

// rollbackAndAsk rolls back, and asks how the transaction xid ended. It sends a
// simple query, because nothing can be prepared in a failed transaction.
func rollbackAndAsk(ctx context.Context, conn *pgconn.PgConn, xid uint64) (status string, err error) {
	sql := "ROLLBACK"
	if xid != 0 {
		sql += "; SELECT pg_xact_status('" + xidText(xid) + "'::xid8)"
	}
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return "", err
	}

	for _, r := range results {
		for _, row := range r.Rows {
			status = string(row[0])
		}
	}
	return status, nil
}

// abandonBeforeCommit is abandon for a transaction whose COMMIT was not sent. If
// the handler used Conn, it may have committed by itself. The message's next
// transaction finds that out; see unresolved.
func (t *transaction) abandonBeforeCommit() {
	t.abandon()
	if t.tx.connUsed.Load() && t.claimer.xid != 0 {
		t.store.unresolved.add(t.claimer.claims, t.claimer.xid)
	}
}

// abandon closes the connection, so that nobody gets it again. The server rolls
// back an open transaction as soon as it notices. If it doesn't notice, the
// store's next transaction ends it.
func (t *transaction) abandon() {
	t.ended = true
	t.store.lost.add(t.claimer.token)
	hangUp(t.conn.Conn())
	_ = t.conn.Conn().Close(context.Background()) // an error changes nothing: the network connection is closed
}

// hangUp closes the network connection. It works while another goroutine uses
// the connection, and doesn't wait for a network that has failed silently.
func hangUp(conn *pgx.Conn) {
	_ = conn.PgConn().Conn().Close() // an error changes nothing: nobody uses it again
}
