package sqlscan

import (
	"errors"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

// ErrOpenRows reports a transaction that was used or ended while it had unread rows. Drivers
// call that a bad connection, but it is a mistake of the handler.
var ErrOpenRows = errors.New("rows are still open")

// OpenRows returns an ErrOpenRows with its cure, and with the user's place among callers.
// These come from runtime.Callers in the query that opened the rows, and may be nil.
func OpenRows(callers []uintptr) error {
	return fmt.Errorf("%w%s; close rows and batch results, and scan each QueryRow, before the next statement and before the handler returns", ErrOpenRows, usersPlace(callers))
}

// WithOpenRows returns the error of a handler that has met the error open, and may have
// ignored or replaced it.
func WithOpenRows(open, handlerErr error) error {
	switch {
	case handlerErr == nil:
		return open
	case strings.Contains(handlerErr.Error(), ErrOpenRows.Error()): // also by %v
		return handlerErr
	}
	return fmt.Errorf("%w; the handler returned: %w", open, handlerErr)
}

// ConnBusy reports whether pgx or lib/pq has refused a statement because rows are open.
// Neither has a type for that.
func ConnBusy(err error) bool {
	if err == nil || errors.As(err, new(interface{ SQLState() string })) {
		return false
	}
	text := err.Error()
	return strings.HasSuffix(text, "conn busy") || strings.HasSuffix(text, "already a query being processed on this connection")
}

const ourModule = "github.com/yekbar-go/yekbar"

// libraries are the beginnings of the functions between a handler and its driver.
var libraries = []string{
	"runtime.", "database/sql.", "github.com/jackc/", "github.com/jmoiron/", "github.com/georgysavva/",
	"github.com/Masterminds/", "github.com/uptrace/", "gorm.io/", "entgo.io/",
}

// usersPlace returns " at pkg.Func (file.go:42)", or "" if the handler is not among callers.
func usersPlace(callers []uintptr) string {
	frames := runtime.CallersFrames(callers)
	for f, _ := frames.Next(); f.Function != ""; f, _ = frames.Next() {
		in := func(prefix string) bool { return strings.HasPrefix(f.Function, prefix) }
		switch {
		case in(ourModule + "/store/sqlstore.(*transaction)."), in(ourModule + "/store/pgxstore.(*transaction)."):
			return "" // the rest has called the store
		case slices.ContainsFunc(libraries, in):
		case !in(ourModule), in(ourModule + "/examples/"), strings.HasSuffix(f.File, "_test.go"):
			return fmt.Sprintf(" at %s (%s:%d)", path.Base(f.Function), path.Base(f.File), f.Line)
		}
	}
	return ""
}
