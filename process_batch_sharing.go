package yekbar

import "errors"

// A SharingError reports state that one message of a batch would pass to the next,
// because it lives until COMMIT: a setting, a role, a temporary table, a deferred
// constraint or a notification.
//
// No message fails because of it. The consumer rolls the batch back, logs one warning,
// and gives each message its own transaction until the process ends. A [BatchHandler]
// and Config.AlwaysShare switch that off.
//
// A statement that shows such state is not sent, so the handler may see this error once.
//
// On SQLite the store notices deferred foreign keys, whichever table has them. MariaDB and
// MySQL need no check: their state belongs to the connection, with and without batches.
//
// On PostgreSQL the store also notices cursors and DO. It reads the handler's statements,
// and the functions, triggers and prepared statements that they reach. That costs a batch
// one small query, and a migration may be noticed a minute late. It misses settings and
// notifications that come:
//
//   - from a function in C, with BEGIN ATOMIC, or with a name that is built at run time;
//   - from a rule, or from a function that a view, a view's trigger, a policy or a
//     column's default calls;
//   - from a trigger whose own table gets no change, such as one FOR EACH STATEMENT on a
//     partitioned table;
//   - from a named prepared statement that only some connections have, or that a pooler
//     renames;
//   - through tx.Conn() of pgx, or over a *sql.DB without the guard of sqlstore.
//
// A batch always shares its locks, its transaction's ID, PostgreSQL's now(), and the
// snapshot of REPEATABLE READ and SERIALIZABLE. So a message gets an earlier message's
// advisory lock at once. A table that is system-versioned by transaction gets one version
// for the whole batch.
type SharingError struct {
	What string // the statement's first words, or the table, constraint or function
}

func (e *SharingError) Error() string {
	return "yekbar: the messages of a batch can't share a transaction, because this lasts until COMMIT: " + e.What
}

// WhyAlone returns nil while the consumer lets messages share transactions. After that
// it returns the *SharingError that has ended it.
func (c *Consumer[Tx]) WhyAlone() error {
	if err := c.alone.Load(); err != nil {
		return err
	}
	return nil
}

var stoppedSharing = Warning{
	Text: "each message now gets its own transaction, because state of the transaction would pass to the next message of a batch",
	Mend: "if that can't change a result, set Config.AlwaysShare. Otherwise remove worker.Config.Batch",
}

// stopSharingAfter stops the sharing if err, the error of a batch, is a *SharingError.
func (c *Consumer[Tx]) stopSharingAfter(err error) {
	var why *SharingError
	if errors.As(err, &why) && c.alone.CompareAndSwap(nil, why) {
		c.warnings.Raise(c.config.Logger, stoppedSharing, "consumer", c.name, "state", why.What)
	}
}
