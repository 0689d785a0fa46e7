package schema

import (
	"context"
	"math"
	"time"
)

// A frozen process or a vanished machine would keep its locks for hours. So a transaction has
// an idle limit: the server ends it if its client sends nothing for that long.

// OwnIdleLimit is how long a client may be silent in a transaction that runs no code of a user.
const OwnIdleLimit = 20 * time.Second

// IdleLimit returns how long a client may be silent in a handler's transaction: until 15 s
// after the deadline of ctx. Without a deadline it returns 0, which is no limit.
func IdleLimit(ctx context.Context) time.Duration {
	const forCommit, longest = 15 * time.Second, math.MaxInt32 * time.Millisecond
	deadline, ok := ctx.Deadline()
	left := time.Until(deadline)
	if !ok || left > longest-forCommit { // more than PostgreSQL's setting can hold
		return 0
	}
	return max(left, 0) + forCommit
}

// LimitIdleSQL returns an expression that sets the idle limit of a PostgreSQL transaction. A
// shorter limit of the session stays. millis is a placeholder or a quoted number, and '0'
// changes nothing. The expression is never NULL.
func LimitIdleSQL(millis string) string {
	const name = "'idle_in_transaction_session_timeout'"
	const current = "pg_catalog.current_setting(" + name + ")"
	millis += "::pg_catalog.text"
	return `CASE
  WHEN ` + millis + ` = '0' THEN ''
  WHEN ` + current + ` = '0' OR ` + current + `::pg_catalog.interval > (` + millis + ` || ' ms')::pg_catalog.interval
  THEN pg_catalog.set_config(` + name + `, ` + millis + `, true)
  ELSE '' END`
}
