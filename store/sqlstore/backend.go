package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsession"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/duesearch"
)

// To read the code, begin with attempt in this file. A message passes these files:
//
//	transaction.go              the connection, and BEGIN
//	claim.go                    the claim; only its own key means "duplicate"
//	postgresql.go, mariadb.go,
//	sqlite.go                   the statements that each database gets
//	guard*.go                   the guard, which sees failed statements and refuses COMMIT
//	unguarded.go                the same for PostgreSQL over a plain *sql.DB
//	commit.go, rollback.go      the end of the transaction, also when the answer is lost
//	outcome.go, errors.go       why a message failed, and whether it or the database is to blame
//	hold.go, due.go             parking a message, and taking it again when it is due
//
// These files support them:
//
//	check.go, migrate*.go       the check at the start, and migrations
//	copy.go                     how PostgreSQL shows that the tables were loaded from a dump
//	orphans.go                  how the next transaction ends one whose connection was lost
//	idle.go                     how the server ends the transaction of a silent process
//	galera.go, standby.go,
//	vitess.go                   databases on several machines
//	query.go, brief.go          statements that are not sent for each message
//
// Most other files have one feature each, and are named for it. The packages in internal know
// neither the backend nor its guard:
//
//	check, pgsteps              the rules of Check; migration steps that let workers go on
//	dberr                       the meaning of a database's error
//	drivercall, inspect         for the guard: calling a driver; reading a handler's SQL
//	duesearch                   where TakeDue looks
//	query                       the SQL of each database, and the scanning of rows
//	relayqueue                  the outbox's queue
//	reports                     status, surveys, stories and the figures of workers
//	txdb                        a *sql.DB over the handler's transaction

// A backend is all of a store but the few methods that users call.
type backend struct {
	db      *sql.DB
	dialect Dialect
	cfg     Config
	names   schema.Names
	sql     statements
	owner   string // the name of this process in leases

	// All stores over one guarded *sql.DB share these two.
	writer   *writer // SQLite: one transaction at a time
	poolWait *poolWait

	// Remembered answers of the database.
	flavor         atomic.Pointer[flavor]    // nil until a connection to MariaDB or MySQL has told it
	installation   atomic.Pointer[string]    // nil until it was read
	noStandbyUntil atomic.Pointer[time.Time] // see standbyMemory
	sessions       sqlsession.Pool           // the unusual settings of MariaDB's or MySQL's sessions
	plainLevel     atomic.Pointer[string]    // see serverLevel
	catalogs       sqlscan.Catalogs
	otherPools     otherPools

	protectors sqlscan.Protectors // for InTx

	// Transactions that have lost their connections.
	orphans    orphans
	unresolved sync.Map // see rememberUnresolved

	// Calls that share a statement if they come at the same moment.
	sharedReads sharedReads
	watermarks  watermarkCalls
	glances     gather.Group[glanceQuestion, glanceAnswer]
	pauses      gather.Group[string, pauseAnswer]

	pruning   pruningMemory
	pruneTurn chan struct{} // full during a call of Prune

	searches duesearch.Searches
	bell     outboxtable.Bell
}

var (
	_ storage.Backend        = (*backend)(nil)
	_ storage.SQLStore       = (*backend)(nil)
	_ storage.Migrator       = (*backend)(nil)
	_ storage.StatementStore = (*backend)(nil)
	_ yekbar.StandbyStore    = (*backend)(nil)
)

// init prepares the backend of a new Store.
func (s *backend) init(db *sql.DB, d Dialect, c Config) {
	s.db = db
	s.dialect = d
	s.cfg = c
	s.names = c.names()
	s.owner = processName()
	s.pruneTurn = make(chan struct{}, 1)

	if g := guardDriverOf(db); g != nil {
		s.writer = g.writer
		s.poolWait = g.poolWait
		if d != SQLite {
			g.OverNetwork()
		}
		if slices.Contains(schema.Dialects(), d) {
			g.dialect.Store(&d)
		}
	} else {
		s.writer = newWriter()
		s.poolWait = new(poolWait)
	}

	// An unknown dialect has no statements. Validate reports it.
	if slices.Contains(schema.Dialects(), d) {
		s.sql = newStatements(d, s.names)
	}
}

// Database implements storage.SQLStore.
func (s *backend) Database() (*sql.DB, schema.Dialect, schema.Names) {
	return s.db, s.dialect, s.names
}

// Attempt implements yekbar.Store. With several claims, it waits for each lock
// for the longest Claim.Wait. MariaDB and MySQL measure it in whole seconds,
// rounded up.
//
// fn gets a real *sql.Tx, but only the store may commit it or roll it back.
// Over a guarded *sql.DB its Commit and Rollback fail, and the attempt fails
// too. After fn has returned, every use of it returns sql.ErrTxDone.
func (s *backend) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(ctx context.Context, tx *sql.Tx, fresh []int) error) ([]yekbar.Claimed, error) {
	return s.attempt(ctx, claims, func(t *transaction, fresh []int) error {
		return t.offer(ctx, func(ctx context.Context) error { return fn(ctx, t.tx, fresh) })
	})
}

// AttemptStatements implements storage.StatementStore. database/sql has no
// pipeline, so each statement is a round trip. Statement.MinRows is compared
// with the number of rows that the driver returns. On MariaDB and MySQL that is
// the number of rows that were changed, or, with clientFoundRows=true in the
// DSN of go-sql-driver, of rows that were matched.
func (s *backend) AttemptStatements(ctx context.Context, claims []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	if len(ss) != len(claims) {
		return nil, fmt.Errorf("sqlstore: AttemptStatements: there are %d claims and statements for %d; pass one list of statements for each claim", len(claims), len(ss))
	}

	return s.attempt(ctx, claims, func(t *transaction, fresh []int) error {
		for _, i := range fresh {
			if err := t.call(func() error { return t.execute(ss[i]) }); err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return nil
	})
}

// attempt makes one transaction: BEGIN, the claims, handle, COMMIT. If no claim
// is new, it doesn't call handle and rolls back.
func (s *backend) attempt(ctx context.Context, claims []yekbar.Claim, handle func(t *transaction, fresh []int) error) ([]yekbar.Claimed, error) {
	options := s.handlerOptions(ctx)
	options.wait = longestWait(claims)
	options.claimsFirst = true

	var claimed []yekbar.Claimed
	err := s.inHandlerTx(ctx, options, func(t *transaction) (commit bool, err error) {
		claimed, err = t.claim(claims, yekbar.StateApplied)
		if err != nil {
			return false, err
		}

		// Without the guard, an earlier handler may have committed its claim with only a part of
		// its change. Such a claim must not pass for a duplicate.
		if err := t.checkUnresolved(claimed); err != nil {
			return false, err
		}

		// If all messages are duplicates, there is nothing to commit.
		fresh := freshOf(claimed)
		if len(fresh) == 0 {
			return false, nil
		}

		// In a batch, one handler's settings must not reach the next message.
		if err := t.keepApart(fresh); err != nil {
			return false, err
		}

		if err := t.useCatalog(claims[0].Consumer); err != nil {
			return false, err
		}

		return true, handle(t, fresh)
	})
	if err != nil {
		return nil, err
	}
	return claimed, nil
}

// execute executes the statements of one message.
func (t *transaction) execute(ss []yekbar.Statement) error {
	for i, st := range ss {
		result, err := t.tx.ExecContext(t.ctx, st.SQL, st.Args...)
		if err != nil {
			return fmt.Errorf("statement %d: %w", i, err)
		}

		if st.MinRows <= 0 {
			continue
		}
		n, err := result.RowsAffected()
		if err != nil {
			return fmt.Errorf("statement %d: the driver can't count its rows: %w", i, err)
		}
		if n < int64(st.MinRows) {
			return &yekbar.RowsError{Index: i, MinRows: st.MinRows, Rows: int(n)}
		}
	}
	return t.writeBack.EndStatements()
}

// freshOf returns the indices of the new claims.
func freshOf(claimed []yekbar.Claimed) []int {
	var fresh []int
	for i, c := range claimed {
		if c.Fresh {
			fresh = append(fresh, i)
		}
	}
	return fresh
}

// InTx implements yekbar.Store: it runs fn in a transaction without a claim, under the same rules
// as a handler. So fn may run again.
//
// In a handler of this store, fn may only read: see yekbar.ErrOutside.
func (s *backend) InTx(ctx context.Context, fn func(ctx context.Context, tx *sql.Tx) error) error {
	if handlertx.InHandlerOver(ctx, s.db) {
		return s.unclaimedTx(ctx, true /* inHandler */, fn)
	}

	return s.protectors.InTx(ctx, fn, func(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
		return s.unclaimedTx(ctx, false /* inHandler */, fn)
	})
}

// unclaimedTx is one transaction of InTx. inHandler says that a handler of this store has called InTx.
func (s *backend) unclaimedTx(ctx context.Context, inHandler bool, fn func(context.Context, *sql.Tx) error) error {
	// In a handler, ctx leads to the protection of the handler's own transaction.
	o := beginOptions{forHandler: true}
	if !inHandler {
		o = s.handlerOptions(ctx)
	}
	o.wait = defaultWait

	return s.inHandlerTx(ctx, o, func(t *transaction) (commit bool, err error) {
		if err := t.identify(); err != nil {
			return false, err
		}
		if err := t.useCatalog(""); err != nil {
			return false, err
		}
		if t.guard != nil && inHandler {
			t.guard.beside = ctx
		}
		return true, t.offer(ctx, func(ctx context.Context) error { return fn(ctx, t.tx) })
	})
}

// processName names this process in leases, for people: host and process ID.
func processName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}

	host = strings.ToValidUTF8(host[:min(len(host), 200)], "")
	return sqlvalue.EncodeText(fmt.Sprintf("%s/%d", host, os.Getpid()))
}
