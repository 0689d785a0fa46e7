package errorclass

import (
	"slices"

	"github.com/yekbar-go/yekbar"
)

// Yekbar's own rows always fit its own tables. If a table refuses one, somebody
// has changed the table: a constraint, a type, a trigger or a sequence. That
// affects every message, so no message is to blame. Two kinds of errors can
// still be the message's fault: it is too large, or an earlier statement of the
// transaction failed.

// ClassifyOwnSQLState is ClassifySQLState for a statement about one of Yekbar's
// own tables. It returns yekbar.ErrEnvironment for errors that show a changed
// table.
func ClassifyOwnSQLState(code string) error {
	if class := ClassifySQLState(code); class != nil || len(code) != 5 {
		return class
	}
	if slices.Contains(ownSQLStateClasses, code[:2]) {
		return yekbar.ErrEnvironment
	}
	return nil
}

var ownSQLStateClasses = []string{
	"09", // triggered action exception
	"0A", // feature not supported: the table is a view
	"21", // cardinality violation
	"22", // data exception: a value out of range, or a sequence at its end
	"23", // integrity constraint violation
	"27", // triggered data change violation
	"38", // external routine exception
	"39", // external routine invocation exception
	"42", // access rule violation: a generated column, or another type
	"44", // WITH CHECK OPTION violation
	"55", // object not in prerequisite state
	"P0", // PL/pgSQL: raised by a trigger
}

// ClassifyOwnMySQL is ClassifyOwnSQLState for MariaDB and MySQL.
func ClassifyOwnMySQL(number uint16) error {
	if class := ClassifyMySQL(number); class != nil {
		return class
	}
	if slices.Contains(ownMySQLNumbers, number) {
		return yekbar.ErrEnvironment
	}
	return nil
}

var ownMySQLNumbers = []uint16{
	1048, // ER_BAD_NULL_ERROR
	1062, // ER_DUP_ENTRY
	1136, // ER_WRONG_VALUE_COUNT_ON_ROW
	1264, // ER_WARN_DATA_OUT_OF_RANGE
	1265, // WARN_DATA_TRUNCATED
	1292, // ER_TRUNCATED_WRONG_VALUE
	1364, // ER_NO_DEFAULT_FOR_FIELD
	1366, // ER_TRUNCATED_WRONG_VALUE_FOR_FIELD: the column's character set
	1406, // ER_DATA_TOO_LONG
	1442, // ER_CANT_UPDATE_USED_TABLE_IN_SF_OR_TRG
	1451, // ER_ROW_IS_REFERENCED_2
	1452, // ER_NO_REFERENCED_ROW_2
	1467, // ER_AUTOINC_READ_FAILED
	1526, // ER_NO_PARTITION_FOR_GIVEN_VALUE
	1644, // ER_SIGNAL_EXCEPTION: raised by a trigger
	3819, // MySQL ER_CHECK_CONSTRAINT_VIOLATED
	4025, // MariaDB ER_CONSTRAINT_FAILED
}

// ClassifyOwnSQLite is ClassifyOwnSQLState for SQLite.
func ClassifyOwnSQLite(code int) error {
	if class := ClassifySQLite(code); class != nil {
		return class
	}
	switch code & 0xff {
	case 19, 20: // SQLITE_CONSTRAINT, SQLITE_MISMATCH
		return yekbar.ErrEnvironment
	}
	return nil
}
