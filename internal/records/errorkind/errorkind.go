// Package errorkind says what Yekbar knows about an error without reading its text.
//
// The text of a handler, a panic or a destination may quote a message. So people without the
// right to see data get only [Facts]. These come from the types in an error, at the moment of the
// failure, and are stored in its stamp. No words of a handler can change them.
package errorkind

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"net"
	"strconv"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// A Kind is a class of errors. Its value is stored, so it must never change.
type Kind string

// The kinds of errors. Most errors of a handler's own have none.
const (
	Panic       Kind = "panic"
	Timeout     Kind = "timeout"
	Unfit       Kind = "database-unfit" // a table, a column or a right is missing
	Unavailable Kind = "unavailable"
	Database    Kind = "database"
	NoRows      Kind = "no-rows"
	TooFewRows  Kind = "too-few-rows"
	OpenRows    Kind = "open-rows"
	Unreadable  Kind = "unreadable"
	TooLarge    Kind = "too-large"
	Unroutable  Kind = "unroutable"
	Network     Kind = "network"
	TLS         Kind = "tls"
	HTTP        Kind = "http"
	SMTP        Kind = "smtp"
	Conflict    Kind = "conflict"
	NoID        Kind = "no-id"
	Crash       Kind = "crash"
)

// All has every kind.
var All = []Kind{
	Panic, Timeout, Unfit, Unavailable, Database, NoRows, TooFewRows, OpenRows, Unreadable, TooLarge,
	Unroutable, Network, TLS, HTTP, SMTP, Conflict, NoID, Crash,
}

// Of returns the facts of an error.
func Of(err error) Facts {
	if panicked, ok := errors.AsType[*yekbar.PanicError](err); ok {
		return Facts{Kind: Panic, Place: stack.Parse(panicked.Stack).PanicPlace()}.checked()
	}

	var f Facts
	if marked, ok := errors.AsType[*markedError](err); ok {
		f = marked.facts
	} else {
		f.Code = databaseCode(err)
		f.Kind = kindOf(err, f.Code != "")
	}
	f.Place = cmp.Or(f.Place, stack.PlaceOf(err))
	return f.checked()
}

// kindOf returns the kind that says most about an error, or "".
func kindOf(err error, ofDatabase bool) Kind {
	switch {
	case errors.As(err, new(*yekbar.ConflictError)):
		return Conflict
	case errors.As(err, new(*yekbar.IdentityError)):
		return NoID
	case errors.Is(err, sqlscan.ErrOpenRows):
		return OpenRows
	case errors.Is(err, yekbar.ErrTimeout):
		return Timeout
	case errors.Is(err, yekbar.ErrEnvironment):
		return Unfit
	case errors.Is(err, yekbar.ErrTooLarge), errors.Is(err, broker.ErrTooLarge):
		return TooLarge
	case errors.Is(err, broker.ErrUnroutable):
		return Unroutable
	case ofDatabase:
		return Database
	case errors.Is(err, sql.ErrNoRows):
		return NoRows
	case errors.As(err, new(*yekbar.RowsError)):
		return TooFewRows
	case errors.Is(err, mark.ErrUnreadable), errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
		return Unreadable
	case errors.Is(err, context.DeadlineExceeded):
		return Timeout
	case errors.As(err, new(*net.OpError)), errors.As(err, new(*net.DNSError)):
		return Network
	case errors.Is(err, yekbar.ErrUnavailable), errors.Is(err, broker.ErrOutage):
		return Unavailable
	}
	return ""
}

// databaseCode returns the SQLSTATE of a driver's error, or else its number, or "".
func databaseCode(err error) string {
	if code, ofSQLite := sqlerror.Code(err); ofSQLite {
		return strconv.Itoa(code)
	}
	return sqlerror.StateOrNumber(err)
}

// With returns err with a kind that its types don't show. status is that of an answer, or 0. The
// error's text stays the same.
func With(err error, kind Kind, status int) error {
	facts := Facts{Kind: kind}
	if status > 0 {
		facts.Code = strconv.Itoa(status)
	}
	return facts.On(err)
}

// On returns err with these facts. It is for an error that has only the text of another one.
func (f Facts) On(err error) error {
	if f == (Facts{}) {
		return err
	}
	return &markedError{err, f}
}

type markedError struct {
	error
	facts Facts
}

func (e *markedError) Unwrap() error { return e.error }
