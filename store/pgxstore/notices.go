package pgxstore

import (
	"bytes"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// If somebody cancels a COMMIT that waits for a synchronous standby, PostgreSQL still answers
// "COMMIT". Only a notice says that the standby may lack the transaction, so that a failover could
// lose it. The store therefore treats every COMMIT with a notice as unknown.

var errNotice = errors.New("the server sent a notice with the answer to COMMIT, as it does when a wait for synchronous replication is cancelled")

// A noticeWatch detects that the server sends a notice. It reads pgx's trace of
// the connection, because pgx takes a function for notices (OnNotice) only
// before it connects, and the pool is the user's.
type noticeWatch struct {
	noticed atomic.Bool
}

func (w *noticeWatch) start(conn *pgx.Conn) {
	conn.PgConn().Frontend().Trace(w, pgproto3.TracerOptions{SuppressTimestamps: true})
}

// Write takes a line of the trace.
func (w *noticeWatch) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("\tNoticeResponse\t")) {
		w.noticed.Store(true)
	}
	return len(line), nil
}

func (w *noticeWatch) stop(conn *pgx.Conn) (noticed bool) {
	stopTrace(conn)
	return w.noticed.Load()
}

// stopTrace ends the trace. It leaves a closed connection alone: pgx sends its last message over
// it from another goroutine.
func stopTrace(conn *pgx.Conn) {
	if !conn.IsClosed() {
		conn.PgConn().Frontend().Untrace()
	}
}
