// Package sqlerror finds the database's error code in an error of a driver. It
// knows all drivers that Yekbar works with, and imports none of them.
package sqlerror

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/errorclass"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// State returns the SQLSTATE code of PostgreSQL. It understands every driver whose
// errors have a method SQLState, such as pgx and lib/pq.
func State(err error) (string, bool) {
	if s, ok := errors.AsType[stateError](err); ok {
		return s.SQLState(), true
	}
	return "", false
}

type stateError interface {
	error
	SQLState() string
}

// Number returns the error number of MariaDB or MySQL, of the driver
// go-sql-driver/mysql.
func Number(err error) (uint16, bool) {
	if f := field(mysqlError.find(err), "Number"); f.CanUint() {
		return uint16(f.Uint()), true
	}
	return 0, false
}

// Code returns the extended result code of SQLite, of the drivers
// modernc.org/sqlite and mattn/go-sqlite3.
func Code(err error) (int, bool) {
	for _, name := range []string{"ExtendedCode", "Code"} {
		if f := field(mattnError.find(err), name); f.CanInt() && f.Int() != 0 {
			return int(f.Int()), true
		}
	}
	var c interface {
		error
		Code() int
	}
	if errors.As(err, &c) && moderncError.matches(c) {
		return c.Code(), true
	}
	return 0, false
}

// StateOrNumber returns the result of State, or that of Number in digits. It returns ""
// for other errors.
func StateOrNumber(err error) string {
	if state, ok := State(err); ok {
		return state
	}
	if number, ok := Number(err); ok {
		return strconv.Itoa(int(number))
	}
	return ""
}

// Cause returns the database's own error that err wraps, or err if there is none.
func Cause(err error) error {
	if s, ok := errors.AsType[stateError](err); ok {
		return s
	}
	for _, t := range []errorType{mysqlError, mattnError, moderncError} {
		if found := t.find(err); found != nil {
			return found
		}
	}
	return err
}

// An errorType names the error type of a driver, which this module must not import.
type errorType struct{ path, name string }

var (
	mysqlError   = errorType{"github.com/go-sql-driver/mysql", "MySQLError"}
	mattnError   = errorType{"github.com/mattn/go-sqlite3", "Error"}
	moderncError = errorType{"modernc.org/sqlite", "Error"}
)

// matches reports whether err has this type, or points to it. The package's path may
// end with a major version, such as /v2.
func (want errorType) matches(err error) bool {
	t := reflect.TypeOf(err)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Name() == want.name && (t.PkgPath() == want.path || strings.HasPrefix(t.PkgPath(), want.path+"/v"))
}

// find looks in err, and in all errors that it wraps, for one that matches.
func (want errorType) find(err error) error {
	if err == nil || want.matches(err) {
		return err
	}
	switch u := err.(type) { //nolint:errorlint // this walks the tree itself
	case interface{ Unwrap() error }:
		return want.find(u.Unwrap())
	case interface{ Unwrap() []error }:
		for _, e := range u.Unwrap() {
			if found := want.find(e); found != nil {
				return found
			}
		}
	}
	return nil
}

// field returns a field of err's struct, or the zero Value if it has no such field.
func field(err error, name string) reflect.Value {
	if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct {
		return v.FieldByName(name)
	}
	return reflect.Value{}
}

// detail returns a text field of the database's own error, or "".
func detail(err error, name string) string {
	if f := field(Cause(err), name); f.Kind() == reflect.String {
		return f.String()
	}
	return ""
}

// FromServer returns ok if err comes from the database itself and not from the
// driver. class is then yekbar.ErrTransient, ErrUnavailable or ErrEnvironment,
// or nil if the message caused the error.
func FromServer(err error) (class error, ok bool) { //nolint:revive // class is a result, not a failure
	if state, ok := State(err); ok {
		return sqlscan.ClassifyPostgreSQL(state, detail(err, "Routine"), detail(err, "Message")), true
	}
	if number, ok := Number(err); ok {
		message := detail(err, "Message")
		if v, ok := ofVitess(number, message); ok {
			return v.class, true
		}
		return sqlscan.ClassifyMySQL(number, message), true
	}
	if code, ok := Code(err); ok {
		return errorclass.ClassifySQLite(code), true
	}
	return nil, false
}

// FromOwnTable returns the class of an error of Yekbar's own statements on its
// own tables. No message is to blame if such a table refuses a row. duplicate
// is true if it did so because of a unique key.
func FromOwnTable(err error) (class error, duplicate bool) { //nolint:revive // class is a result, not a failure
	if state, ok := State(err); ok {
		return errorclass.ClassifyOwnSQLState(state), state == "23505"
	}
	if number, ok := Number(err); ok {
		return errorclass.ClassifyOwnMySQL(number), number == 1062
	}
	if code, ok := Code(err); ok {
		return errorclass.ClassifyOwnSQLite(code), false
	}
	return nil, false
}

// OwnTable returns the table that an error of PostgreSQL names, if that is one of Yekbar's tables.
// Otherwise it returns "". The server names the table whose constraint has refused a row.
func OwnTable(err error) string {
	table := cmp.Or(detail(err, "TableName"), detail(err, "Table")) // pgx, lib/pq
	if !slices.Contains(schema.Tables(), table) {
		return ""
	}
	return table
}

// OfSetting returns the error of a statement that reads or changes a setting. No message
// is to blame if the server refuses that. So an error without a class gets
// yekbar.ErrEnvironment.
func OfSetting(err error) error {
	if class, ok := FromServer(err); ok && class == nil {
		return fmt.Errorf("%w: the server refused to read or change a setting: %w", yekbar.ErrEnvironment, err)
	}
	return err
}

// NoSuchTable reports whether one of Yekbar's own statements names a table that doesn't exist.
func NoSuchTable(err error) bool {
	switch StateOrNumber(err) {
	case "42P01", "1146": // PostgreSQL; MariaDB and MySQL
		return true
	}

	// SQLite has only the general code SQLITE_ERROR, also for a missing column.
	code, ok := Code(err)
	return ok && code&0xff == 1
}

// ReadOnly reports whether a server has refused a write because it, the session or the
// transaction is read-only.
func ReadOnly(err error) bool {
	switch StateOrNumber(err) {
	case "25006": // PostgreSQL
		return true
	case "1290", "1792", "1836": // MariaDB and MySQL: an option such as read_only, the transaction, InnoDB
		return true
	}
	return false
}
