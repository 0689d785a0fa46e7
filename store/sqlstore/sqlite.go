package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// On SQLite, a message takes these steps:
//
//	the writer's turn, among the transactions of this process
//	BEGIN IMMEDIATE, which waits for the writers of other processes
//	INSERT INTO processed_messages … ON CONFLICT DO NOTHING RETURNING …
//	the handler's statements
//	COMMIT

// A writer lets one of the store's transactions at a time write to a SQLite
// file. SQLite allows one writer. Connections that wait for it poll, and some
// would wait very long.
type writer struct{ turn chan struct{} }

func newWriter() *writer { return &writer{make(chan struct{}, 1)} }

// enter waits for the turn until ctx ends. Call it before a connection is taken
// from the pool, so that a transaction that waits holds none.
func (w *writer) enter(ctx context.Context) (leave func(), err error) {
	select {
	case w.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-w.turn }), nil
	case <-ctx.Done():
		return nil, fmt.Errorf("sqlstore: the context ended before BEGIN: %w: %w", &yekbar.BusyError{}, ctx.Err())
	}
}

// setUpSQLite makes the settings for which drivers have different defaults.
// https://sqlite.org/pragma.html describes them.
func (c *guardConn) setUpSQLite(ctx context.Context, wait time.Duration) error {
	// pollForLock needs this value to restore it.
	row, err := c.row(ctx, "PRAGMA busy_timeout")
	if err != nil {
		return err
	}
	if c.info.busyTimeout, err = strconv.ParseInt(text(row[0]), 10, 64); err != nil {
		return fmt.Errorf("PRAGMA busy_timeout is %q: %w", text(row[0]), err)
	}

	// With WAL, readers can read while a transaction is open. The file keeps this mode.
	err = c.pollForLock(ctx, wait, func() (err error) {
		row, err = c.row(ctx, "PRAGMA journal_mode = WAL")
		return err
	})
	if err != nil {
		return err
	}
	if text(row[0]) != "wal" {
		return fmt.Errorf("%w: journal_mode is %q and can't be changed to WAL: use a database file on a local disk", yekbar.ErrEnvironment, text(row[0]))
	}

	return c.syncSQLite(ctx)
}

// syncSQLite is dbserver.SyncSQLite for a guarded connection. With less than FULL, a power cut can
// lose a transaction whose message was acknowledged.
func (c *guardConn) syncSQLite(ctx context.Context) error {
	const (
		full  = "2"
		extra = "3"
	)
	row, err := c.row(ctx, "PRAGMA synchronous")
	if err != nil {
		return err
	}
	if level := text(row[0]); level != full && level != extra {
		return c.exec(ctx, "PRAGMA synchronous = FULL")
	}
	return nil
}

// beginSQLite takes the write lock at once. A transaction that reads first and
// writes later would fail if another one wrote in between.
func (c *guardConn) beginSQLite(ctx context.Context, wait time.Duration) error {
	return c.pollForLock(ctx, wait, func() error { return c.exec(ctx, "BEGIN IMMEDIATE") })
}

// pollForLock repeats try while another connection or process has the lock, for
// as long as wait. SQLite could wait by itself, but a context doesn't end that.
// So busy_timeout is 0 meanwhile, and is then set to the connection's old
// value.
func (c *guardConn) pollForLock(ctx context.Context, wait time.Duration, try func() error) error {
	if err := c.exec(ctx, "PRAGMA busy_timeout = 0"); err != nil {
		return err
	}

	reset := fmt.Sprintf("PRAGMA busy_timeout = %d", c.info.busyTimeout)
	if err := pollWhileBusy(ctx, wait, try); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		return errors.Join(err, c.exec(ctx, reset))
	}
	return c.exec(ctx, reset)
}

func pollWhileBusy(ctx context.Context, wait time.Duration, try func() error) error {
	end := time.Now().Add(wait)
	for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) {
		err := try()
		if !dberr.IsSQLiteBusy(err) || !time.Now().Before(end) {
			return err
		}

		timer := time.NewTimer(pause/2 + rand.N(pause))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// claimOneTextSQLite is a statement that claims one message. Only a violation of the
// claims' primary key means "duplicate"; that of another key is an error.
func claimOneTextSQLite(s statements) string {
	return `INSERT INTO ` + s.claims + ` (consumer_name, message_id, state, fingerprint, envelope)
VALUES (?, ?, ?, ?, ?)
ON CONFLICT (consumer_name, message_id) DO NOTHING
RETURNING processed_at`
}

// claimSQLite inserts the claims with these indices, or reads the old ones.
// Since BEGIN IMMEDIATE nobody else can write.
func (c *claimer) claimSQLite(indices []int) error {
	for _, i := range indices {
		claim := c.claims[i]
		var at query.Instant
		err := c.tx.QueryRowContext(c.ctx, c.sql.claimOne,
			claim.Consumer, claim.MessageID, string(c.state), query.BytesOrNull(claim.Fingerprint), query.BytesOrNull(claim.Envelope),
		).Scan(&at)

		switch {
		case err == nil:
			c.claimed[i] = yekbar.Claimed{Fresh: true, At: at.Time}
		case errors.Is(err, sql.ErrNoRows):
			// The claim exists already, so the message is a duplicate.
			c.claimed[i], err = c.readExisting(claim)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// cannotCompileSQLite reports whether err means that SQLite can't compile the
// text, because it names a table or a column that doesn't exist. That is so for
// every message. SQLite has one code, SQLITE_ERROR, for this and for errors
// that a value causes, so cannotCompileSQLite compiles the text again.
func cannotCompileSQLite(raw driver.Conn, query string, err error) bool {
	if !dberr.IsSQLiteError(err) {
		return false
	}

	for i, statement := range sqlscan.Statements(SQLite, query) {
		s, compileErr := raw.Prepare(statement.Text)
		if compileErr == nil {
			compileErr = s.Close()
		}
		if !dberr.IsSQLiteError(compileErr) {
			continue
		}

		// A later statement may only lack a table that the failed statement should have made. So
		// it counts only if it fails with the same error.
		if i == 0 || compileErr.Error() == err.Error() {
			return true
		}
	}
	return false
}
