package pgxstore

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// leaveReadOnlyServer closes the connection if err says that the server, or the
// session, accepts no writes. After a planned switchover the old server lives on
// as a standby, and the pool would keep its connections forever.
//
// The connection stays if only the transaction was read-only: a handler may do
// that.
func (t *transaction) leaveReadOnlyServer(ctx context.Context, err error) error {
	conn := t.conn.Conn()
	if !hasCode(err, readOnlyTransaction) || !isIdle(conn) {
		return err
	}

	// The transaction has ended, so this shows the setting of the session or the server.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	results, showErr := conn.PgConn().Exec(ctx, "SHOW transaction_read_only").ReadAll()
	answered := showErr == nil && len(results) == 1 && len(results[0].Rows) == 1
	if answered && string(results[0].Rows[0][0]) == "off" {
		return err
	}

	t.abandon()
	return fmt.Errorf("%w: the server accepts no writes, as after a switchover; its connection is closed, so that the pool connects again: %w", yekbar.ErrUnavailable, err)
}
