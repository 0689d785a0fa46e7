package dberr

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// PostgreSQL's SQLSTATE codes.
const (
	DivisionByZero      = "22012"
	untranslatable      = "22P05"
	UniqueViolation     = "23505"
	InFailedTransaction = "25P02"
	IdleTooLong         = "25P03"
	NotSerializable     = "40001"
	PermissionDenied    = "42501"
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
	NoSuchThread         = 1094 // ER_NO_SUCH_THREAD
	AccessDenied         = 1142 // ER_TABLEACCESS_DENIED_ERROR
	NoSuchTable          = 1146 // ER_NO_SUCH_TABLE
	lockWaitTimeout      = 1205 // ER_LOCK_WAIT_TIMEOUT
	deadlock             = 1213 // ER_LOCK_DEADLOCK
	preventedByOption    = 1290 // ER_OPTION_PREVENTS_STATEMENT
	NoSuchSavepoint      = 1305 // ER_SP_DOES_NOT_EXIST
	QueryInterrupted     = 1317 // ER_QUERY_INTERRUPTED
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

// LockTimedOut reports whether a statement waited too long for a lock.
func LockTimedOut(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		return state == lockNotAvailable
	}
	number, ok := sqlerror.Number(err)
	return ok && (number == lockWaitTimeout || number == lockNoWait)
}

// Untranslatable reports whether PostgreSQL can't convert a text between the encodings of the
// session and of the database.
func Untranslatable(err error) bool {
	state, _ := sqlerror.State(err)
	return state == untranslatable
}

// OwnTableMissing reports whether one of Yekbar's tables is missing or has other
// columns than the store's statements expect.
func OwnTableMissing(err error) bool {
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
			NoSuchTable,
			1932, // ER_NO_SUCH_TABLE_IN_ENGINE
		}, number)
	}

	// SQLite has only a general code. But the store's SQL is right, so only the table can be the reason.
	code, ok := sqlerror.Code(err)
	return ok && code&0xff == sqliteError
}

// CommitRefused reports whether the database itself refused COMMIT and stored
// nothing. After every other error the outcome is unknown: the message counts
// neither as done nor as failed.
func CommitRefused(err error) bool {
	if state, ok := sqlerror.State(err); ok {
		if state == "40003" { // statement_completion_unknown
			return false
		}

		// The list has no FATAL errors, such as 57P01, because these can come after the commit.
		refusals := []string{"0A", "22", "23", "25", "27", "40", "42", "44", "54", "55", "P0"}
		return slices.ContainsFunc(refusals, func(class string) bool { return strings.HasPrefix(state, class) })
	}

	if number, ok := sqlerror.Number(err); ok {
		refusals := []uint16{changedSinceLastRead, lockWaitTimeout, deadlock, preventedByOption, inReadOnlyTx, inReadOnlyMode}
		return slices.Contains(refusals, number) || sqlerror.TooLongForVitess(err)
	}

	if code, ok := sqlerror.Code(err); ok {
		// The transaction is still open after these.
		return slices.Contains([]int{sqliteBusy, sqliteReadOnly, sqliteFull, sqliteConstraint}, code&0xff)
	}
	return false
}

// WriteRefused reports whether the server, the session or the transaction is
// read-only, or whether a SQLite file was replaced while the connection had it
// open.
func WriteRefused(err error) bool {
	if sqlerror.ReadOnly(err) {
		return true
	}
	code, ok := sqlerror.Code(err)
	return ok && code == sqliteReadOnlyDBMoved
}

// IsDuplicateKey reports whether MariaDB or MySQL has refused a row because of a unique key.
func IsDuplicateKey(err error) bool {
	number, ok := sqlerror.Number(err)
	return ok && number == duplicateKey
}

// AlreadyMigrated reports whether a statement failed only because an earlier migration
// had executed it and then broke off. MariaDB and MySQL keep what such a
// migration has made. The version is written last, so it says whether a
// migration is complete.
func AlreadyMigrated(err error) bool {
	number, ok := sqlerror.Number(err)
	return ok && slices.Contains([]uint16{tableExists, unknownTable, duplicateColumn, duplicateIndex, duplicateKey, nothingToDrop}, number)
}

// IsSQLiteError reports whether err has the code SQLITE_ERROR, and no extended
// one.
func IsSQLiteError(err error) bool {
	code, ok := sqlerror.Code(err)
	return ok && code == sqliteError
}

// IsSQLiteBusy reports whether another connection has SQLite's lock.
func IsSQLiteBusy(err error) bool {
	code, ok := sqlerror.Code(err)
	return ok && code&0xff == sqliteBusy
}
