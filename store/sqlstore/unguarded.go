package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Over a plain *sql.DB a handler can end its transaction and begin another one,
// and the store doesn't see it. On PostgreSQL the store finds out by the
// transaction's ID: transaction.xid is the ID of the transaction that wrote the claim.
// On MariaDB and SQLite it can't find out, so a plain *sql.DB needs
// Config.AllowUnguarded there.

// commitUnguarded sends the proof that this is still the claim's transaction,
// and then COMMIT. These are two round trips, because only the *sql.Tx may send
// COMMIT.
func (t *transaction) commitUnguarded() error {
	// (*sql.Tx).Commit takes no context. It ends with the transaction's.
	timer := time.AfterFunc(commitTimeout, t.cancel)
	defer timer.Stop()

	if t.xid != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), commitTimeout)
		defer cancel()
		if _, err := t.tx.ExecContext(ctx, proofOfXID(t.xid)); err != nil {
			t.proofFailed = true
			return err
		}
	}
	return t.tx.Commit()
}

// leftUnguarded returns an error if a handler that failed had committed its
// claim before. Call it before ROLLBACK.
func (t *transaction) leftUnguarded() *yekbar.BoundaryError {
	if t.guard != nil || !t.handlerCalled() || t.xid == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()
	if _, err := t.tx.ExecContext(ctx, proofOfXID(t.xid)); err != nil && !errors.Is(err, sql.ErrTxDone) {
		if b := t.escapedAtCommit(err); b != nil {
			return b
		}
	}

	switch t.xidStatus() {
	case "committed":
		return &yekbar.BoundaryError{What: "COMMIT", Escaped: true}
	case "":
		t.rememberUnresolved()
	}
	return nil
}

// xidStatus asks PostgreSQL, over the transaction's connection, how the claim's
// transaction ended: "committed", "aborted" or "in progress". It returns "" if
// there is no answer.
func (t *transaction) xidStatus() (status string) {
	if t.xid == "" {
		return ""
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()
	query := "SELECT pg_catalog.pg_xact_status('" + t.xid + "'::pg_catalog.xid8)"

	// The *sql.Tx must be asked first. While it is open, a *sql.Conn that finds
	// its connection dead waits for the *sql.Tx for ever.
	err := t.tx.QueryRowContext(ctx, query).Scan(&status)
	if errors.Is(err, sql.ErrTxDone) {
		err = t.conn.QueryRowContext(ctx, query).Scan(&status)
	}

	if state, ok := sqlerror.State(err); ok && state == dberr.InFailedTransaction {
		return "in progress" // some transaction is open on this connection
	}
	if err != nil {
		return ""
	}
	return status
}

// rememberUnresolved remembers a transaction whose connection was lost before
// COMMIT was sent. If its claim exists later, the handler had committed by
// itself, and only a part of its change may be there. Such a claim must not
// pass for a duplicate.
//
// backend.unresolved has the transaction's ID by consumer and message ID. The
// message's next attempt asks the database how that transaction ended. If it
// was committed, the entry stays until the message is dead.
func (t *transaction) rememberUnresolved() {
	for _, c := range t.claims {
		t.store.unresolved.Store([2]string{c.Consumer, c.MessageID}, t.xid)
	}
}

// checkUnresolved returns an error if an old claim is that of a handler which
// committed by itself. A new claim shows that the earlier attempt was rolled
// back.
func (t *transaction) checkUnresolved(claimed []yekbar.Claimed) error {
	if t.guard != nil || t.store.dialect != PostgreSQL {
		return nil
	}

	for i, c := range t.claims {
		key := [2]string{c.Consumer, c.MessageID}
		xid, ok := t.store.unresolved.Load(key)
		if !ok {
			continue
		}
		if claimed[i].Fresh {
			t.store.unresolved.Delete(key)
			continue
		}

		// The server forgets the status of old transactions: it is NULL, here
		// 'unknown'. It has never had an ID above its newest one. Then another
		// server, which had not received that transaction, has taken over.
		status := ""
		err := t.tx.QueryRowContext(private(t.ctx), query.Clauses(
			"SELECT CASE WHEN x.id < pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())",
			"  THEN coalesce(pg_catalog.pg_xact_status(x.id), 'unknown')",
			"  ELSE 'aborted' END",
			"FROM (SELECT $1::pg_catalog.text::pg_catalog.xid8 AS id) x",
		), xid).Scan(&status)
		if err != nil {
			return t.store.ownError(t, "", fmt.Errorf("find out how the last attempt of message %q ended: %w", c.MessageID, err))
		}

		// If that transaction was rolled back, the claim is another attempt's, and can be trusted.
		if status == "aborted" {
			t.store.unresolved.Delete(key)
			continue
		}

		boundary := &yekbar.BoundaryError{What: "COMMIT", Escaped: true}
		if len(t.claims) == 1 {
			return boundary
		}
		return &yekbar.BatchError{Index: i, Err: boundary}
	}
	return nil
}
