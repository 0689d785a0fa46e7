package drivers

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Blocked returns a function that waits until the given number of transactions wait
// for a lock, as the server reports them. It returns nil for SQLite, which doesn't
// report them.
func Blocked(d sqlstore.Dialect, db *sql.DB) func(context.Context, int) error {
	text := map[sqlstore.Dialect]string{
		sqlstore.PostgreSQL: "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
		// Each of the two servers executes one of the comments. MariaDB doesn't refresh its
		// table of waits while somebody reads it often. So take each statement there that
		// has run for more than 100 ms as one that waits for a lock.
		sqlstore.MariaDB: `SELECT
			/*M! COUNT(*) FROM information_schema.PROCESSLIST
				WHERE DB = DATABASE() AND ID <> CONNECTION_ID() AND COMMAND IN ('Query', 'Execute') AND TIME_MS > 100 */
			/*!80000 COUNT(DISTINCT thread_id) FROM performance_schema.data_lock_waits
				JOIN performance_schema.threads ON thread_id = requesting_thread_id WHERE processlist_db = DATABASE() */`,
	}[d]
	if text == "" {
		return nil
	}
	return func(ctx context.Context, want int) error {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			var n int
			if err := db.QueryRowContext(ctx, text).Scan(&n); err != nil {
				return err
			}
			if n >= want {
				return nil
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return fmt.Errorf("%d transactions wait for a lock, want %d: %w", n, want, ctx.Err())
			}
		}
	}
}
