package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// On MariaDB, a message takes these round trips:
//
//	START TRANSACTION; INSERT INTO processed_messages … RETURNING …
//	the handler's statements
//	COMMIT
//
// A duplicate makes the INSERT fail with error 1062, and one more round trip
// reads the old claim. For a batch, the old claims are read before the INSERT.
// That is safe, because only the INSERT decides that a claim is new.
//
// MySQL knows neither BEGIN NOT ATOMIC nor SET STATEMENT nor RETURNING. There
// START TRANSACTION is a round trip, and so are the settings before it, after the INSERT,
// and after COMMIT.

// beginMariaDB begins a transaction. On MariaDB, a claim takes BEGIN along, which saves a
// round trip.
func (t *transaction) beginMariaDB(ctx context.Context, c *guardConn) error {
	switch f := c.info.mariaDB.flavor; {
	case f.vitess != nil:
		return t.beginVitess(ctx, c)
	case !f.mariadb:
		return t.beginMySQL(ctx, c)
	}

	begin := []string{"START TRANSACTION"}
	if name := isolationName(t.isolation); c.info.mariaDB.isolation != name {
		begin = []string{"SET TRANSACTION ISOLATION LEVEL " + name, begin[0]}
	}
	if t.idle > 0 {
		limits, restore := t.limitsMariaDB()
		begin = append(begin, "SET "+limits)
		t.restore = restore
	}

	c.guard.delayedBegin = begin
	if t.claimsFirst {
		return nil
	}
	return c.sendDelayedBegin(ctx)
}

// beginMySQL makes all settings in one statement, because each statement is a round trip.
func (t *transaction) beginMySQL(ctx context.Context, c *guardConn) error {
	var set []string
	if name := isolationName(t.isolation); c.info.mariaDB.isolation != name {
		// With @@ and without SESSION, it is the level of the next transaction only.
		set = append(set, "@@transaction_isolation = '"+strings.ReplaceAll(name, " ", "-")+"'")
	}
	if t.idle > 0 {
		limits, restore := t.limitsMariaDB()
		set = append(set, limits)
		t.restore = restore
		if t.claimsFirst {
			// The claim has a shorter wait. Of two assignments to one setting, the later one counts.
			set = append(set, limitLockWait(t.wait, t.lockWaitMariaDB()))
			t.lockWaitSet = true
		}
	}

	if len(set) > 0 {
		if err := c.exec(ctx, "SET "+strings.Join(set, ", ")); err != nil {
			return err
		}
	}
	return c.exec(ctx, "START TRANSACTION")
}

// sendDelayedBegin sends BEGIN if it was delayed until now.
func (c *guardConn) sendDelayedBegin(ctx context.Context) error {
	if c.guard == nil || len(c.guard.delayedBegin) == 0 {
		return nil
	}

	text := compound(c.guard.delayedBegin)
	c.guard.delayedBegin = nil
	err := c.exec(ctx, text)

	// After an error, the server may have begun the transaction all the same.
	c.broken = c.broken || err != nil
	return err
}

// queryWithDelayedBegin sends a query of the store's, without arguments, and
// the delayed BEGIN in front of it, as one text. The rows and the errors are
// those of the query: BEGIN has no rows, and doesn't fail by itself.
func (c *guardConn) queryWithDelayedBegin(query string, send func(text string) (driver.Rows, error)) (driver.Rows, error) {
	if c.guard == nil || len(c.guard.delayedBegin) == 0 {
		return send(query)
	}

	begin := c.guard.delayedBegin
	c.guard.delayedBegin = nil
	rows, err := send(compound(append(slices.Clone(begin), query)))
	switch {
	case err == driver.ErrSkip: //nolint:errorlint // database/sql compares it by identity, too
		// Nothing was sent. database/sql prepares the query next, and BEGIN must come before that.
		c.guard.delayedBegin = begin
	case err != nil && !dberr.FromServer(err):
		c.broken = true
	}
	return rows, err
}

// compound makes one text of several statements. MariaDB takes it whether or
// not the driver allows several statements in a text.
func compound(statements []string) string {
	if len(statements) == 1 {
		return statements[0]
	}
	return "BEGIN NOT ATOMIC " + strings.Join(statements, "; ") + "; END"
}

// insertTries is how often claimMariaDB inserts several claims at once. After
// that it inserts them one by one.
const insertTries = 3

// claimMariaDB inserts the claims with these indices, or reads the old ones.
func (c *claimer) claimMariaDB(indices []int) error {
	// One duplicate undoes the whole INSERT. So a batch reads first: the claims that it finds are
	// certainly old, and most of the others are new.
	for try := 0; len(indices) > 1 && try < insertTries; try++ {
		rest, err := c.readOldMariaDB(indices)
		if err != nil {
			return err
		}
		indices = rest
		if len(indices) == 0 {
			return nil
		}

		// Only a duplicate key leads to another try. Success and all other errors are returned at once.
		if err := c.insertMariaDB(indices); !dberr.IsDuplicateKey(err) {
			return err
		}
	}

	// After error 1062 the claim is probably old, because the primary key is the table's only
	// unique key. But a trigger can cause 1062 too. So the message is a duplicate only if its
	// claim is then found.
	for _, i := range indices {
		err := c.insertMariaDB([]int{i})
		if dberr.IsDuplicateKey(err) {
			c.claimed[i], err = c.readDuplicateMariaDB(c.claims[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// insertMariaDB inserts claims in their order, by one statement. That is a plain INSERT, because
// INSERT IGNORE would also hide truncation and foreign key errors.
func (c *claimer) insertMariaDB(indices []int) error {
	rows := make([]string, len(indices))
	for n, i := range indices {
		claim := c.claims[i]
		rows[n] = fmt.Sprintf("(%s, %s, '%s', %s, %s)",
			query.HexText(claim.Consumer), query.HexText(claim.MessageID), c.state, query.HexLiteral(claim.Fingerprint), query.HexLiteral(claim.Envelope))
	}
	insert := query.Clauses(
		"INSERT INTO "+c.sql.claims+" (consumer_name, message_id, state, fingerprint, envelope)",
		"VALUES "+strings.Join(rows, ", "),
	)

	f, err := c.flavorOver(c.ctx, c.tx)
	if err != nil {
		return err
	}

	// MySQL has neither SET STATEMENT nor RETURNING, so the time of its claims stays unknown.
	if !f.mariadb {
		err := withLockTimeoutMariaDB(c.ctx, c.tx, c.wait, func() error {
			_, err := c.tx.ExecContext(c.ctx, insert)
			return err
		})
		for _, i := range indices {
			c.claimed[i] = yekbar.Claimed{Fresh: err == nil}
		}
		return err
	}

	// SET STATEMENT bounds the wait for this statement alone, in the same round trip.
	index := c.index()
	result, err := c.tx.QueryContext(c.ctx, query.Clauses(
		fmt.Sprintf("SET STATEMENT innodb_lock_wait_timeout=%d FOR", wholeSeconds(c.wait)),
		insert,
		"RETURNING consumer_name, message_id, "+c.sql.Micros("processed_at"),
	))
	return each(result, err, func(rows *sql.Rows) error {
		var (
			key [2]string
			at  query.Instant
		)
		if err := rows.Scan(&key[0], &key[1], &at); err != nil {
			return err
		}
		c.claimed[index[key]] = yekbar.Claimed{Fresh: true, At: at.Time}
		return nil
	})
}

// readOldMariaDB reads the claims that are there already, and returns the
// indices of the others.
func (c *claimer) readOldMariaDB(indices []int) (rest []int, err error) {
	byConsumer := make(map[string][]string)
	for _, i := range indices {
		claim := c.claims[i]
		byConsumer[claim.Consumer] = append(byConsumer[claim.Consumer], query.HexText(claim.MessageID))
	}

	index := c.index()
	old := make(map[int]bool)
	for consumer, ids := range byConsumer {
		rows, err := c.tx.QueryContext(c.ctx, query.Clauses(
			"SELECT p.consumer_name, p.message_id, p.state, p.fingerprint, p.envelope, "+c.sql.Micros("p.processed_at")+", r.result",
			c.sql.from(),
			"WHERE p.consumer_name = "+query.HexText(consumer)+" AND p.message_id IN ("+strings.Join(ids, ", ")+")",
		))
		err = each(rows, err, func(rows *sql.Rows) error {
			var (
				key [2]string
				got yekbar.Claimed
				at  query.Instant
			)
			if err := rows.Scan(&key[0], &key[1], &got.State, &got.Fingerprint, &got.Envelope, &at, &got.Result); err != nil {
				return err
			}
			got.At = at.Time

			i := index[key]
			c.claimed[i] = got
			old[i] = true
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	for _, i := range indices {
		if !old[i] {
			rest = append(rest, i)
		}
	}
	return rest, nil
}

// readDuplicateMariaDB reads a claim after error 1062. LOCK IN SHARE MODE reads
// the newest committed row, which the transaction's own snapshot may not have.
func (c *claimer) readDuplicateMariaDB(claim yekbar.Claim) (yekbar.Claimed, error) {
	row := c.tx.QueryRowContext(c.ctx, query.Clauses(
		"SELECT p.state, p.fingerprint, p.envelope, "+c.sql.Micros("p.processed_at")+", r.result",
		c.sql.from(),
		"WHERE p.consumer_name = "+query.HexText(claim.Consumer)+" AND p.message_id = "+query.HexText(claim.MessageID),
		"LOCK IN SHARE MODE",
	))
	return orClaimGone(scanClaimed(row))
}

// withLockTimeoutMariaDB bounds the lock waits of fn. It takes two more round
// trips.
func withLockTimeoutMariaDB(ctx context.Context, tx *sql.Tx, wait time.Duration, fn func() error) error {
	t := runningTransaction(tx)
	limit := limitLockWait(wait, "@@innodb_lock_wait_timeout")
	restore := restoreLockWait

	// On Vitess the guard has saved the old value, and until the handler runs, nobody can have
	// changed it. Using that value saves the shard a query.
	oldValueIsKnown := t != nil && t.info.mariaDB.flavor.vitess != nil && !t.handlerCalled()
	if oldValueIsKnown {
		const set = "SESSION innodb_lock_wait_timeout = "
		limit = fmt.Sprint(set, wholeSeconds(wait))
		restore = set + t.guard.conn.vitess.lockWait
	}

	// beginMySQL may have set the limit already, but only for the first call.
	if t != nil && t.lockWaitSet {
		t.lockWaitSet = false
	} else {
		_, err := tx.ExecContext(ctx, "SET "+limit)
		if err != nil {
			return sqlerror.OfSetting(err)
		}
	}

	// After an error that the server didn't send, the connection is gone with its settings.
	err := fn()
	if _, fromServer := sqlerror.Number(err); err != nil && !fromServer {
		return err
	}

	if _, resetErr := tx.ExecContext(ctx, "SET "+restore); resetErr != nil {
		// The caller goes on after a duplicate key, but Vitess may have rolled the transaction
		// back. So the caller must not see that error.
		if dberr.IsDuplicateKey(err) {
			err = nil
		}
		return errors.Join(err, sqlerror.OfSetting(resetErr))
	}
	return err
}

// limitLockWait returns the assignments for a SET. afterwards is SQL for the value that
// restoreLockWait will set.
func limitLockWait(wait time.Duration, afterwards string) string {
	// MySQL's least value is 1. With STRICT_ALL_TABLES it refuses a 0, instead of raising it.
	seconds := max(wholeSeconds(wait), 1)
	return fmt.Sprintf("@yekbar_lock_wait = %s, SESSION innodb_lock_wait_timeout = %d", afterwards, seconds)
}

const restoreLockWait = "SESSION innodb_lock_wait_timeout = @yekbar_lock_wait"

// wholeSeconds rounds up, because MariaDB and MySQL measure the wait for a lock
// in whole seconds.
func wholeSeconds(wait time.Duration) int64 { return int64((wait + time.Second - 1) / time.Second) }
