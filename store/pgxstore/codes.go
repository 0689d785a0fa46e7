package pgxstore

import (
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The server's error codes (SQLSTATE). The first two characters of a code are its class.
const (
	featureNotSupported        = "0A000"
	divisionByZero             = "22012"
	invalidTextRepresentation  = "22P02"
	uniqueViolation            = "23505"
	readOnlyTransaction        = "25006"
	invalidStatementName       = "26000"
	insufficientPrivilege      = "42501"
	undefinedColumn            = "42703"
	duplicatePreparedStatement = "42P05"
	lockNotAvailable           = "55P03"
	queryCanceled              = "57014"

	classDataException    = "22"
	classTransactionState = "25"
	classSyntaxOrAccess   = "42"
)

// serverError returns the server's error in err. It returns nil if err has another origin, such
// as the network.
func serverError(err error) *pgconn.PgError {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pgErr
	}
	return nil
}

// hasCode reports whether err is an error of the server with one of these codes.
func hasCode(err error, codes ...string) bool {
	pgErr := serverError(err)
	return pgErr != nil && slices.Contains(codes, pgErr.Code)
}

// The server reports one of these statuses at the end of each round trip (PgConn.TxStatus).
const (
	txIdle   = 'I' // no transaction is open
	txOpen   = 'T'
	txFailed = 'E' // a transaction is open, and one of its statements has failed
)

// isIdle reports whether conn is open, and has no transaction.
func isIdle(conn *pgx.Conn) bool {
	return !conn.IsClosed() && conn.PgConn().TxStatus() == txIdle
}

// isInTransaction reports whether conn certainly has a transaction that has not ended.
func isInTransaction(conn *pgx.Conn) bool {
	// The status of a closed or busy connection may be out of date.
	if conn.IsClosed() || conn.PgConn().IsBusy() {
		return false
	}
	status := conn.PgConn().TxStatus()
	return status == txOpen || status == txFailed
}
