package sqlstore

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
)

// lateHandler is how long a handler may keep its locks after its context has ended.
const lateHandler = time.Second

// rollBackLate ends the transaction of a handler that still runs. Its locks would hold up other
// messages, and keep the worker from storing this one as dead. database/sql has ended the
// *sql.Tx by now, so no statement of the handler can follow. If this fails, finish tries again.
func (t *transaction) rollBackLate() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()
	_ = sqlconn.WithDriver(t.conn, func(any) error {
		if g := t.guard; !g.handlerDone && !g.conn.broken && t.sendEnd(ctx, "ROLLBACK") == nil {
			g.rolledBack = true
			t.leaveWriter()
		}
		return nil
	})
}
