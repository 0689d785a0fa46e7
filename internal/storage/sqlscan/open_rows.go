package sqlscan

import (
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/stack"
)

// ErrOpenRows reports a transaction that was used or ended while it had unread rows. Drivers
// call that a bad connection, but it is a mistake of the handler.
var ErrOpenRows = errors.New("rows are still open")

// OpenRows returns an ErrOpenRows with its cure, and with the user's place among callers.
// These come from runtime.Callers in the query that opened the rows, and may be nil.
func OpenRows(callers []uintptr) error {
	place := stack.OfCallers(callers).HandlersPlace()
	var at string
	if place != "" {
		at = " at " + place
	}
	err := fmt.Errorf("%w%s; close rows and batch results, and scan each QueryRow, before the next statement and before the handler returns", ErrOpenRows, at)
	return stack.WithPlace(err, place)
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
