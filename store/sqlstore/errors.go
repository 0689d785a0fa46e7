package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlscan"
)

// PostgreSQL's SQLSTATE codes.
const (
	divisionByZero      = "22012"
	uniqueViolation     = "23505"
	readOnlyTransaction = "25006"
	inFailedTransaction = "25P02"
	idleTooLong         = "25P03"
	notSerializable     = "40001"
	permissionDenied    = "42501"
	lockNotAvailable    = "55P03"
)

// Error numbers of MariaDB and MySQL.
const (
	changedSinceLastRead = 1020 // ER_CHECKREAD
	tableExists          = 1050 // ER_TABLE_EXISTS_ERROR
	unknownTable         = 1051 // ER_BAD_TABLE_ERROR
	duplicateColumn      = 1060 // ER_DUP_FIELDNAME
	duplicateIndex       = 1061 // ER_DUP_KEYNAME
	duplicateKey         = 1062 // ER_DUP_ENTRY
	nothingToDrop        = 1091 // ER_CANT_DROP_FIELD_OR_KEY
	noSuchThread         = 1094 // ER_NO_SUCH_THREAD
	accessDenied         = 1142 // ER_TABLEACCESS_DENIED_ERROR
	noSuchTable          = 1146 // ER_NO_SUCH_TABLE
	lockWaitTimeout      = 1205 // ER_LOCK_WAIT_TIMEOUT
	deadlock             = 1213 // ER_LOCK_DEADLOCK
	preventedByOption    = 1290 // ER_OPTION_PREVENTS_STATEMENT
	noSuchSavepoint      = 1305 // ER_SP_DOES_NOT_EXIST
	queryInterrupted     = 1317 // ER_QUERY_INTERRUPTED
	inReadOnlyTx         = 1792 // ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION
	inReadOnlyMode       = 1836 // ER_READ_ONLY_MODE
	lockNoWait           = 3572 // ER_LOCK_NOWAIT
)

// SQLite's result codes. The low byte of an extended code is the primary one.
const (
	sqliteError           = 1
	sqliteBusy            = 5
	sqliteReadOnly        = 8
	sqliteFull            = 13
	sqliteConstraint      = 19
	sqliteReadOnlyDBMoved = 1032 // extended: the file was replaced
)

// with wraps target into err, unless err wraps it already.
func with(target, err error) error {
	switch {
	case target == nil || errors.Is(err, target):
		return err
	case err == nil:
		return target
	}
	return fmt.Errorf("%w: %w", target, err)
}

// contextErr returns ctx.Err(). It also returns an error when the deadline has
// passed and ctx.Err() is still nil: drivers and the package net have timers of
// their own, which can be earlier.
func contextErr(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if d, ok := ctx.Deadline(); ok && !time.Now().Before(d) {
		return context.DeadlineExceeded
	}
	return nil
}

func isContextError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// fromServer reports whether the database itself sent err.
func fromServer(err error) bool {
	_, ok := sqlerror.FromServer(err)
	return ok
}

// classify returns yekbar.ErrTransient, ErrUnavailable or ErrEnvironment, or
// nil if the message is to blame or the cause is unknown. It decides by the
// error's type and code, never by its text. The codes and their classes are in
// classify.go of the package schema. custom is Config.Classify.
// driverConn is the driver's connection, or nil. A lost connection is an
// outage, unless a context ended it.
func classify(custom func(error) error, driverConn any, err error) error {
	if err == nil || errors.Is(err, sqlscan.ErrOpenRows) {
		return nil
	}
	if custom != nil {
		if class := custom(err); class != nil {
			return class
		}
	}
	if class, ok := sqlerror.FromServer(err); ok {
		return class
	}
	var netErr net.Error
	switch {
	case isContextError(err):
		return nil
	case errors.Is(err, driver.ErrBadConn), errors.Is(err, sql.ErrConnDone), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.As(err, &netErr):
		return yekbar.ErrUnavailable
	case driverConn != nil && !isAlive(driverConn):
		return yekbar.ErrUnavailable
	}
	return nil
}

// classify is the function of this name for the store's configuration. t may be
// nil.
func (s *Store) classify(t *transaction, err error) error {
	var driverConn any
	if t != nil && t.guard != nil {
		driverConn = t.guard.conn.raw
	}
	return classify(s.cfg.Classify, driverConn, err)
}

// classifyOutage is classify for a statement before the first claim. No message
// can be to blame for it, so every error that the server didn't send is an
// outage. t may be nil.
func (s *Store) classifyOutage(ctx context.Context, t *transaction, err error) error {
	class := s.classify(t, err)
	if class == nil && !fromServer(err) && contextErr(ctx) == nil {
		class = yekbar.ErrUnavailable
	}
	return class
}

// classifyBegin is classifyOutage for opening a connection, setting it up, and BEGIN.
// If the server refuses that, it would refuse every message.
func (s *Store) classifyBegin(ctx context.Context, t *transaction, err error) error {
	class := s.classifyOutage(ctx, t, err)
	if class == nil && contextErr(ctx) == nil {
		return yekbar.ErrEnvironment
	}
	return class
}

// explainQuery adds its class to the error of a query that fails only in an
// outage or without the rights to it.
func (s *Store) explainQuery(ctx context.Context, q querier, err error) error {
	return with(contextErr(ctx), with(s.classify(nil, err), s.noteLoss(q, sqlerror.Amend(err))))
}

// noteLoss adds yekbar.ErrUnavailable to the error of a statement if q has lost its
// connection. The driver for MariaDB reports that with an error that has no type and no
// code. But it answers the next statement with driver.ErrBadConn.
func (s *Store) noteLoss(q querier, err error) error {
	if s.dialect != MariaDB || fromServer(err) || isContextError(err) || s.classify(nil, err) != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if errors.Is(q.QueryRowContext(private(ctx), "SELECT 1").Scan(new(int)), driver.ErrBadConn) {
		return with(yekbar.ErrUnavailable, err)
	}
	return err
}

// ownError maps the error of one of the store's own statements. An error that
// would be the message's fault in a handler's statement means here that the
// table is not as it should be. table is the table's name in the package
// schema, or "" if it isn't known. t may be nil.
func (s *Store) ownError(t *transaction, table string, err error) error {
	err = sqlerror.Amend(err)
	if errors.Is(err, yekbar.ErrTooLarge) {
		return err
	}
	if lockTimedOut(err) {
		if t != nil && t.orphanErr != nil {
			err = errors.Join(err, t.orphanErr)
		}
		return fmt.Errorf("%w: %w", yekbar.ErrInFlight, err)
	}
	if ownTableMissing(err) {
		s.forgetVersion() // another process may have migrated down
		return fmt.Errorf("%w: run yekbar migrate, or call Migrate: %w", yekbar.ErrSchema, err)
	}
	class := s.classify(t, err)
	if state, _ := sqlerror.State(err); state == permissionDenied {
		err = fmt.Errorf("%s: %w", sqlscan.RoleAdvice, err)
	}
	if own, duplicate := sqlerror.FromOwnTable(err); class == nil && own != nil {
		return fmt.Errorf("%w: %s: %w", own, s.names.Repair(s.dialect.schema(), table, duplicate), err)
	}
	return with(class, err)
}

// lockTimedOut reports whether a statement waited too long for a lock.
func lockTimedOut(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		return state == lockNotAvailable
	}
	number, ok := sqlerror.Number(err)
	return ok && (number == lockWaitTimeout || number == lockNoWait)
}

// ownTableMissing reports whether one of Yekbar's tables is missing or has other
// columns than the store's statements expect.
func ownTableMissing(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		return slices.Contains([]string{
			"42P01", // undefined_table
			"3F000", // invalid_schema_name
			"42703", // undefined_column
			"42P10", // invalid_column_reference: no unique key for ON CONFLICT
			"42804", // datatype_mismatch
		}, state)
	}
	if number, ok := sqlerror.Number(err); ok {
		return slices.Contains([]uint16{
			1054, // ER_BAD_FIELD_ERROR
			noSuchTable,
			1932, // ER_NO_SUCH_TABLE_IN_ENGINE
		}, number)
	}
	// The store's texts are right, so only the table can be the reason.
	code, ok := sqlerror.Code(err)
	return ok && code&0xff == sqliteError
}

// commitRefused reports whether the database itself refused COMMIT and stored
// nothing. After every other error the outcome is unknown: the message counts
// neither as done nor as failed.
func commitRefused(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		// FATAL errors (57P01 and the like) can come after the commit. 40003 is
		// statement_completion_unknown.
		return state != "40003" && slices.ContainsFunc([]string{"0A", "22", "23", "25", "27", "40", "42", "44", "54", "55", "P0"},
			func(class string) bool { return strings.HasPrefix(state, class) })
	}
	if number, ok := sqlerror.Number(err); ok {
		return slices.Contains([]uint16{changedSinceLastRead, lockWaitTimeout, deadlock, preventedByOption, inReadOnlyTx, inReadOnlyMode}, number) ||
			sqlerror.TooLongForVitess(err)
	}
	if code, ok := sqlerror.Code(err); ok {
		// The transaction is still open after these.
		return slices.Contains([]int{sqliteBusy, sqliteReadOnly, sqliteFull, sqliteConstraint}, code&0xff)
	}
	return false
}

// writeRefused reports whether the server, the session or the transaction is
// read-only, or whether a SQLite file was replaced while the connection had it
// open.
func writeRefused(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		return state == readOnlyTransaction
	}
	if number, ok := sqlerror.Number(err); ok {
		return slices.Contains([]uint16{preventedByOption, inReadOnlyTx, inReadOnlyMode}, number)
	}
	code, ok := sqlerror.Code(err)
	return ok && code == sqliteReadOnlyDBMoved
}

// tableIn returns the first of Yekbar's tables in a text, by its name in the
// package schema.
func (s *Store) tableIn(text string) string {
	first, name := len(text), ""
	for _, table := range schema.Tables() {
		if at := strings.Index(text, s.sql.Table(table)); at >= 0 && at < first {
			first, name = at, table
		}
	}
	return name
}

// explainArguments is sqlscan.ExplainOutboxOptions for the arguments of database/sql.
func explainArguments(err error, query string, args []driver.NamedValue) error {
	if err == nil || errors.Is(err, driver.ErrSkip) {
		return err
	}
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = arg.Value
	}
	return sqlscan.ExplainOutboxOptions(err, query, values)
}
