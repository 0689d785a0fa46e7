// Package sqlerror finds the database's error code in an error of a driver. It
// knows all drivers that Yekbar works with, and imports none of them.
package sqlerror

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
)

// State returns the SQLSTATE code of PostgreSQL. It understands every driver whose
// errors have a method SQLState, such as pgx and lib/pq.
func State(err error) (string, bool) {
	var s interface {
		error
		SQLState() string
	}
	if errors.As(err, &s) {
		return s.SQLState(), true
	}
	return "", false
}

// Number returns the error number of MariaDB or MySQL, of the driver
// go-sql-driver/mysql.
func Number(err error) (uint16, bool) {
	v, ok := findType(err, "github.com/go-sql-driver/mysql", "MySQLError")
	if !ok {
		return 0, false
	}
	if f := v.FieldByName("Number"); f.IsValid() && f.CanUint() {
		return uint16(f.Uint()), true
	}
	return 0, false
}

// Code returns the extended result code of SQLite, of the drivers
// modernc.org/sqlite and mattn/go-sqlite3.
func Code(err error) (int, bool) {
	if v, ok := findType(err, "github.com/mattn/go-sqlite3", "Error"); ok {
		for _, name := range []string{"ExtendedCode", "Code"} {
			if f := v.FieldByName(name); f.IsValid() && f.CanInt() && f.Int() != 0 {
				return int(f.Int()), true
			}
		}
	}
	var c interface {
		error
		Code() int
	}
	if errors.As(err, &c) && typeIs(reflect.TypeOf(c), "modernc.org/sqlite", "Error") {
		return c.Code(), true
	}
	return 0, false
}

// findType looks in err, and in all errors that it wraps, for one of the named
// type. It compares names, because this module must not import the drivers.
func findType(err error, path, name string) (reflect.Value, bool) {
	if err == nil {
		return reflect.Value{}, false
	}
	if typeIs(reflect.TypeOf(err), path, name) {
		v := reflect.Indirect(reflect.ValueOf(err))
		return v, v.IsValid() && v.Kind() == reflect.Struct
	}
	switch u := err.(type) { //nolint:errorlint // this walks the tree itself
	case interface{ Unwrap() error }:
		return findType(u.Unwrap(), path, name)
	case interface{ Unwrap() []error }:
		for _, e := range u.Unwrap() {
			if v, ok := findType(e, path, name); ok {
				return v, true
			}
		}
	}
	return reflect.Value{}, false
}

// typeIs reports whether t, or the type it points to, has this name and package
// path. The path may end with a major version, such as /v2.
func typeIs(t reflect.Type, path, name string) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Name() == name && (t.PkgPath() == path || strings.HasPrefix(t.PkgPath(), path+"/v"))
}

// FromServer returns ok if err comes from the database itself and not from the
// driver. class is then yekbar.ErrTransient, ErrUnavailable or ErrEnvironment,
// or nil if the message caused the error.
func FromServer(err error) (class error, ok bool) { //nolint:revive // class is a result, not a failure
	if state, ok := State(err); ok {
		return schema.ClassifySQLState(state), true
	}
	if number, ok := Number(err); ok {
		return schema.ClassifyMySQL(number), true
	}
	if code, ok := Code(err); ok {
		return schema.ClassifySQLite(code), true
	}
	return nil, false
}

// FromOwnTable returns the class of an error of Yekbar's own statements on its
// own tables. No message is to blame if such a table refuses a row. duplicate
// is true if it did so because of a unique key.
func FromOwnTable(err error) (class error, duplicate bool) { //nolint:revive // class is a result, not a failure
	if state, ok := State(err); ok {
		return schema.ClassifyOwnSQLState(state), state == "23505"
	}
	if number, ok := Number(err); ok {
		return schema.ClassifyOwnMySQL(number), number == 1062
	}
	if code, ok := Code(err); ok {
		return schema.ClassifyOwnSQLite(code), false
	}
	return nil, false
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
