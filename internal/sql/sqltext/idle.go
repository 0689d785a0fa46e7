package sqltext

import (
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
)

// LimitOwnTransaction gives a PostgreSQL transaction txsetting.OwnIdleLimit.
//
// A server that can't get rid of a large answer is not idle. tcp_user_timeout ends that wait.
// Systems other than Linux would log a complaint about it for each transaction.
func LimitOwnTransaction() string {
	millis := fmt.Sprintf("'%d'", txsetting.OwnIdleLimit.Milliseconds())
	return "SELECT " + txsetting.LimitIdleSQL(millis) + `, CASE
  WHEN pg_catalog.current_setting('tcp_user_timeout') = '0' AND pg_catalog.version() LIKE '%linux%'
  THEN pg_catalog.set_config('tcp_user_timeout', ` + millis + `, true) END`
}

// LimitIdle returns the assignments for a SET that gives a session of MariaDB or MySQL an idle
// limit, also in place of a shorter one. These servers have no settings for one transaction, so
// the connection must get RestoreIdle before it returns to the pool.
func LimitIdle(limit time.Duration) string {
	return fmt.Sprintf("@yekbar_idle = @@wait_timeout, SESSION wait_timeout = %.0f", limit.Seconds())
}

// RestoreIdle undoes LimitIdle. It does nothing if there is nothing to undo.
const RestoreIdle = "SET SESSION wait_timeout = CAST(COALESCE(@yekbar_idle, @@wait_timeout) AS UNSIGNED), @yekbar_idle = NULL"
