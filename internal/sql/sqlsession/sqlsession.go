// Package sqlsession lets Yekbar's own statements work in any session of MariaDB or MySQL.
//
// The sessions belong to the application, which may rely on their settings. So a [Pool] changes a
// setting only around Yekbar's statements, and then puts it back. That takes two more round trips,
// but only if the pool has shown such a setting:
//
//   - charset=utf8, which is utf8mb3. It can't store an emoji, and reads each one as "?".
//   - sql_safe_updates and max_join_size, which refuse some statements.
//   - sql_select_limit, which silently leaves out rows.
//
// Claims need none of that: their IDs travel as bytes, and they find each row by its key.
package sqlsession

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

const (
	adapt = `SET @yekbar_client = @@character_set_client,
  @yekbar_results = @@character_set_results,
  @yekbar_collation = @@collation_connection,
  @yekbar_safe_updates = @@sql_safe_updates,
  @yekbar_select_limit = @@sql_select_limit,
  @yekbar_big_selects = @@sql_big_selects,
  NAMES utf8mb4,
  ` + unrestricted

	unrestricted = `SESSION sql_safe_updates = 0,
  SESSION sql_select_limit = 18446744073709551615,
  SESSION sql_big_selects = 1`

	restore = `SET SESSION character_set_client = @yekbar_client,
  SESSION character_set_results = @yekbar_results,
  SESSION collation_connection = @yekbar_collation,
  SESSION sql_safe_updates = @yekbar_safe_updates,
  SESSION sql_select_limit = @yekbar_select_limit,
  SESSION sql_big_selects = @yekbar_big_selects`

	restoreTimeout = 5 * time.Second
)

// A Conn is a *sql.Conn or a *sql.Tx. Where a method says so, it may also be a *sql.DB.
type Conn interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// A Pool remembers the unusual settings that any session of a *sql.DB has shown. The zero value
// has seen none, and changes nothing. It is safe for concurrent use.
type Pool struct {
	narrow           atomic.Bool // a character set is utf8mb3
	restricted       atomic.Bool // statements may be refused, or their rows left out
	idleTransactions atomic.Bool
}

// Adapt prepares a session for Yekbar's statements. The caller must call undo afterwards, and
// must not call Adapt again before that. If undo fails, it closes a *sql.Conn.
func (p *Pool) Adapt(ctx context.Context, c Conn) (undo func() error, err error) {
	if !p.isUnusual() {
		return func() error { return nil }, nil
	}
	if _, err := c.ExecContext(ctx, adapt); err != nil {
		return nil, sqlerror.OfSetting(err)
	}

	return func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
		defer cancel()

		_, err := c.ExecContext(ctx, restore)
		if conn, ok := c.(*sql.Conn); ok && err != nil {
			sqlconn.Discard(conn)
		}
		return sqlerror.OfSetting(err)
	}, nil
}

// Query calls send with an adapted session. send must have read its rows when it returns.
// c may be a *sql.DB.
func (p *Pool) Query(ctx context.Context, c Conn, send func(Conn) error) error {
	if !p.isUnusual() {
		return send(c)
	}

	if db, ok := c.(*sql.DB); ok {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		c = conn
	}

	undo, err := p.Adapt(ctx, c)
	if err != nil {
		return err
	}
	err = send(c)
	undoErr := undo()
	if err != nil {
		return err // it says more than a failure of undo
	}
	return undoErr
}

// Exec is like Query, for statements that return no texts. Such statements take no further round
// trip only because of utf8mb3, unless a text among args needs more than that.
func (p *Pool) Exec(ctx context.Context, c Conn, args []any, send func(Conn) error) error {
	mustAdapt := p.restricted.Load() || (p.narrow.Load() && slices.ContainsFunc(args, exceedsUTF8MB3))
	if !mustAdapt {
		return send(c)
	}
	return p.Query(ctx, c, send)
}

func (p *Pool) isUnusual() bool { return p.narrow.Load() || p.restricted.Load() }

// exceedsUTF8MB3 reports whether an argument is a text with a character of four bytes.
func exceedsUTF8MB3(arg any) bool {
	text, _ := arg.(string)
	return strings.ContainsFunc(text, func(c rune) bool { return c > 0xFFFF })
}

// LimitsIdleTransactions reports whether a session has one of MariaDB's settings such as
// idle_transaction_timeout. In a transaction, they take the place of wait_timeout.
func (p *Pool) LimitsIdleTransactions() bool { return p.idleTransactions.Load() }
