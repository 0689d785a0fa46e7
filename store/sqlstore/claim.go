package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A claimer writes claims in an open transaction, and reads those that exist
// already.
type claimer struct {
	*backend
	ctx     context.Context // the guard doesn't examine its statements: see private
	tx      *sql.Tx
	claims  []yekbar.Claim
	claimed []yekbar.Claimed // the answers, in the order of claims
	state   yekbar.State     // of the new claims
	wait    time.Duration    // for each lock
	idle    time.Duration    // PostgreSQL: the idle limit to set; 0: none
	xid     string           // PostgreSQL: the transaction's ID, if a claim is new or was parked
}

// claim writes the claims in their order.
func (s *backend) claim(ctx context.Context, tx *sql.Tx, claims []yekbar.Claim, state yekbar.State, idle time.Duration) (*claimer, error) {
	if err := checkClaims(claims); err != nil {
		return nil, err
	}

	c := &claimer{
		backend: s,
		ctx:     private(ctx),
		tx:      tx,
		claims:  claims,
		claimed: make([]yekbar.Claimed, len(claims)),
		state:   state,
		wait:    longestWait(claims),
		idle:    idle,
	}
	if err := c.run(); err != nil {
		return c, err
	}
	return c, c.linkKeys()
}

// run inserts the claims, and then takes over parked messages.
func (c *claimer) run() error {
	// A parked message has a claim already. All other messages need an INSERT.
	var inserts []int // indices of claims
	for i, claim := range c.claims {
		if claim.Replaces != nil {
			if err := c.deleteReplaced(claim); err != nil {
				return err
			}
		}
		if !claim.FromParked {
			inserts = append(inserts, i)
		}
	}

	if err := c.insert(inserts); err != nil {
		return err
	}
	if len(inserts) == len(c.claims) {
		return nil
	}
	return c.takeOverParked()
}

// insert inserts the claims with these indices. If a claim exists already, its message is a
// duplicate, and insert reads the old claim instead.
func (c *claimer) insert(indices []int) error {
	if len(indices) == 0 {
		return nil
	}

	switch c.dialect {
	case PostgreSQL:
		return c.claimPostgreSQL(indices)
	case MariaDB:
		return c.claimMariaDB(indices)
	default:
		return c.claimSQLite(indices)
	}
}

// deleteReplaced deletes the claim of an ignored message, if it still has the result
// Claim.Replaces. If several copies of a message try that at once, only one can delete the result.
// Only that copy goes on to delete the claim.
func (c *claimer) deleteReplaced(claim yekbar.Claim) error {
	deleteResult := c.sql.Rebind(query.Clauses("DELETE FROM "+c.sql.results, query.OfMessage+" AND result = ?"))
	deleteClaim := c.sql.Rebind(query.Clauses("DELETE FROM "+c.sql.claims, query.OfMessage))

	return c.withLockTimeout(c.ctx, c.tx, claim.Wait, func() error {
		result, err := c.tx.ExecContext(c.ctx, deleteResult, claim.Consumer, claim.MessageID, claim.Replaces)
		if err != nil {
			return err
		}
		if n, err := result.RowsAffected(); n == 0 || err != nil {
			return err
		}

		_, err = c.tx.ExecContext(c.ctx, deleteClaim, claim.Consumer, claim.MessageID)
		return err
	})
}

// takeOverParked takes over the claims of all parked messages.
func (c *claimer) takeOverParked() (err error) {
	// COMMIT may need the transaction's ID. It is known only if an INSERT has written a claim.
	if c.dialect == PostgreSQL && c.xid == "" {
		if c.xid, err = readXID(c.ctx, c.tx, c.idle); err != nil {
			return err
		}
	}

	for i, claim := range c.claims {
		if !claim.FromParked {
			continue
		}
		if c.claimed[i], err = c.takeOver(claim); err != nil {
			return err
		}
	}
	return nil
}

// takeOver changes a parked message's claim to applied, and deletes the stored
// message. If the claim is not parked, it is not new: its State says what it
// is, or is "" if there is no claim.
func (c *claimer) takeOver(claim yekbar.Claim) (yekbar.Claimed, error) {
	var updated int64
	err := c.withLockTimeout(c.ctx, c.tx, claim.Wait, func() error {
		result, err := c.tx.ExecContext(c.ctx, c.sql.applyParked, claim.Consumer, claim.MessageID)
		if err != nil {
			return err
		}
		updated, err = result.RowsAffected()
		return err
	})
	if err != nil {
		return yekbar.Claimed{}, err
	}

	// The message is no longer parked, for example because another worker has applied it.
	if updated == 0 {
		old, err := c.read(claim)
		if errors.Is(err, sql.ErrNoRows) {
			return yekbar.Claimed{}, nil
		}
		return old, err
	}

	if err := c.checkVersion(claim); err != nil {
		return yekbar.Claimed{}, err
	}
	if _, err = c.tx.ExecContext(c.ctx, c.sql.deleteHeld, claim.Consumer, claim.MessageID); err != nil {
		return yekbar.Claimed{}, err
	}
	return yekbar.Claimed{Fresh: true}, nil
}

// checkVersion checks the version of a parked message whose claim is locked.
func (c *claimer) checkVersion(claim yekbar.Claim) error {
	if claim.Version == "" {
		return nil
	}

	var stored *yekbar.HeldMessage
	rows, err := c.tx.QueryContext(c.ctx, c.sql.Rebind(c.lockHeldSQL()), claim.Consumer, claim.MessageID)
	err = each(rows, err, func(rows *sql.Rows) (err error) {
		stored, err = scanHeld(rows)
		return err
	})
	return cmp.Or(err, storage.CheckVersion(claim.Version, stored))
}

// withLockTimeout bounds the lock waits of fn, at the price of more round
// trips. New claims bound their wait in the statement itself. On SQLite there
// is no wait after BEGIN IMMEDIATE.
func (s *backend) withLockTimeout(ctx context.Context, tx *sql.Tx, wait time.Duration, fn func() error) error {
	switch s.dialect {
	case PostgreSQL:
		return withLockTimeoutPostgreSQL(ctx, tx, wait, fn)
	case MariaDB:
		return withLockTimeoutMariaDB(ctx, tx, wait, fn)
	}
	return fn()
}

// read reads an old claim. The error is sql.ErrNoRows if there is none.
func (c *claimer) read(claim yekbar.Claim) (yekbar.Claimed, error) {
	return scanClaimed(c.tx.QueryRowContext(c.ctx, c.sql.readClaim, claim.Consumer, claim.MessageID))
}

// readExisting is read for a claim that made an INSERT do nothing. If that claim was
// deleted in the meantime, the error is ErrTransient.
func (c *claimer) readExisting(claim yekbar.Claim) (yekbar.Claimed, error) {
	return orClaimGone(c.read(claim))
}

func scanClaimed(row interface{ Scan(...any) error }) (yekbar.Claimed, error) {
	var (
		old yekbar.Claimed
		at  query.Instant
	)
	err := row.Scan(&old.State, &old.Fingerprint, &old.Envelope, &at, &old.Result)
	old.At = at.Time
	return old, err
}

var errClaimGone = fmt.Errorf("%w: the claim was deleted while it was read; try again", yekbar.ErrTransient)

func orClaimGone(old yekbar.Claimed, err error) (yekbar.Claimed, error) {
	if errors.Is(err, sql.ErrNoRows) {
		err = errClaimGone
	}
	return old, err
}

// index finds the index of a claim by consumer and message ID.
func (c *claimer) index() map[[2]string]int {
	m := make(map[[2]string]int, len(c.claims))
	for i, claim := range c.claims {
		m[[2]string{claim.Consumer, claim.MessageID}] = i
	}
	return m
}

// lockClaim reads the state of a claim and keeps others from changing it until
// the transaction ends. It waits for an attempt in flight. The state is "" if
// there is no claim.
func (t *transaction) lockClaim(consumer, messageID string) (state yekbar.State, err error) {
	ctx := private(t.ctx)
	d := t.store.sql
	lock := d.Rebind(query.Clauses("SELECT state", "FROM "+d.claims, query.OfMessage, d.ForUpdate()))

	var text string
	err = t.store.withLockTimeout(ctx, t.tx, defaultWait, func() error {
		err := t.tx.QueryRowContext(ctx, lock, consumer, messageID).Scan(&text)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	if err != nil {
		return "", t.store.ownError(t, "", err)
	}
	return yekbar.State(text), nil
}

// defaultWait bounds the wait for a lock where no claim says how long to wait.
const defaultWait = 5 * time.Second

// longestWait returns the longest Claim.Wait.
func longestWait(claims []yekbar.Claim) time.Duration {
	var d time.Duration
	for _, c := range claims {
		d = max(d, c.Wait)
	}
	return d
}

// The longest names that the tables hold, in bytes.
const (
	maxConsumer  = 255
	maxMessageID = 512
)

// checkClaims refuses names that the tables could cut or confuse with others.
func checkClaims(claims []yekbar.Claim) error {
	for _, c := range claims {
		if err := checkName("consumer", c.Consumer, maxConsumer); err != nil {
			return err
		}
		if err := checkName("message ID", c.MessageID, maxMessageID); err != nil {
			return err
		}
	}
	return nil
}

func checkName(what, s string, longest int) error {
	malformed := s == "" || !utf8.ValidString(s) || strings.IndexByte(s, 0) >= 0
	switch {
	case malformed:
		return fmt.Errorf("sqlstore: the %s %q is empty, contains a NUL byte or is not UTF-8", what, s)
	case len(s) > longest:
		return fmt.Errorf("sqlstore: the %s %.40q… has %d bytes; use at most %d", what, s, len(s), longest)
	}
	return nil
}
