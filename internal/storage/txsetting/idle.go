package txsetting

import (
	"context"
	"fmt"
	"math"
	"time"
)

// A frozen process or a vanished machine would keep its locks for hours. So a transaction has
// an idle limit: the server ends it if its client sends nothing for that long.

// OwnIdleLimit is how long a client may be silent in a transaction that runs no code of a user.
const OwnIdleLimit = 20 * time.Second

// forCommit is how long the stores wait for the answer to COMMIT.
const forCommit = 15 * time.Second

// IdleLimit returns how long a client may be silent in a handler's transaction: until 15 s
// after the deadline of ctx. Without a deadline it returns 0, which is no limit.
func IdleLimit(ctx context.Context) time.Duration {
	const longest = math.MaxInt32 * time.Millisecond
	deadline, ok := ctx.Deadline()
	left := time.Until(deadline)
	if !ok || left > longest-forCommit { // more than PostgreSQL's setting can hold
		return 0
	}
	return max(left, 0) + forCommit
}

// LimitIdleSQL returns an expression that sets the idle limit of a PostgreSQL transaction.
// millis is a placeholder or a quoted number, and '0' sets no limit. The expression is never NULL.
//
// It also replaces a shorter limit of the session, and switches a shorter transaction_timeout
// off. Either would end a handler that is still within its time, in every attempt.
//
// Every claim has this expression, and so does the start of Yekbar's own transactions. So it also
// contains [DurableSQL].
func LimitIdleSQL(millis string) string {
	millis += "::pg_catalog.text"
	const whole = "pg_catalog.current_setting('transaction_timeout', true)" // NULL before PostgreSQL 17
	return `CASE
  WHEN NOT ` + DurableSQL + ` THEN NULL
  WHEN ` + millis + ` = '0' THEN ''
  WHEN pg_catalog.set_config('idle_in_transaction_session_timeout', ` + millis + `, true) IS NULL THEN NULL
  WHEN ` + whole + ` <> '0' AND ` + whole + `::pg_catalog.interval < (` + millis + ` || ' ms')::pg_catalog.interval
  THEN pg_catalog.set_config('transaction_timeout', '0', true)
  ELSE '' END`
}

// LimitStatementsSQL is like [LimitIdleSQL], but limits each statement of the transaction. millis
// must be a result of [IdleLimit]. A shorter limit of the session stays.
//
// A statement that waits for a lock is not idle. Without this limit, the transactions of a
// vanished process would get a lock one after the other, and each would keep it for its whole idle
// limit. With it, they fail before the first one lets go.
//
// The limit ends no statement that could still be committed. It lasts a second longer than the
// transaction's deadline, and at least as long as a COMMIT may take.
func LimitStatementsSQL(millis string) string {
	millis += "::pg_catalog.text"
	limit := fmt.Sprintf("GREATEST(%s::pg_catalog.int4 - %d, %d)::pg_catalog.text",
		millis, (forCommit - time.Second).Milliseconds(), forCommit.Milliseconds())

	const current = "pg_catalog.current_setting('statement_timeout')"
	return `CASE
  WHEN ` + millis + ` = '0' THEN ''
  WHEN ` + current + ` = '0' OR ` + current + `::pg_catalog.interval > (` + limit + ` || ' ms')::pg_catalog.interval
  THEN pg_catalog.set_config('statement_timeout', ` + limit + `, true)
  ELSE '' END`
}
