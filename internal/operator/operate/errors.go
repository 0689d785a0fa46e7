package operate

import (
	"errors"
	"fmt"
	"slices"
)

// The kinds of an Error.
var (
	// ErrRefused says that the options are wrong, or that the change is dangerous.
	// Nothing was changed.
	ErrRefused = errors.New("refused")
	// ErrNotFound says that a consumer, message or claim doesn't exist. Nothing was
	// changed.
	ErrNotFound = errors.New("not found")
	// ErrPartly says that only a part of a change was made.
	ErrPartly = errors.New("done in part")
)

// An Error is meant for the person who asked. This package never wraps one, so that
// a caller can show its parts in its own way.
type Error struct {
	Kind error // ErrRefused, ErrNotFound or ErrPartly
	// Parts are the pieces of the text. Each is a string, or a next step: a Command, a
	// Mention or an Option.
	Parts []any
}

// Refused returns an ErrRefused with this text.
func Refused(format string, args ...any) *Error {
	return &Error{ErrRefused, []any{fmt.Sprintf(format, args...)}}
}

// NotFound returns an ErrNotFound with this text.
func NotFound(format string, args ...any) *Error {
	return &Error{ErrNotFound, []any{fmt.Sprintf(format, args...)}}
}

// Partly returns an ErrPartly with this text.
func Partly(format string, args ...any) *Error {
	return &Error{ErrPartly, []any{fmt.Sprintf(format, args...)}}
}

// Then returns the error with more parts at its end.
func (e *Error) Then(parts ...any) *Error { return &Error{e.Kind, slices.Concat(e.Parts, parts)} }

func (e *Error) Error() string { return e.Text("") }

// Unwrap returns the kind.
func (e *Error) Unwrap() error { return e.Kind }

// Text returns the text for a terminal. connection is passed to [Command.Line].
func (e *Error) Text(connection string) string {
	text := ""
	for _, part := range e.Parts {
		if c, ok := part.(Command); ok {
			part = c.Line(connection)
		}
		text += fmt.Sprint(part)
	}
	return text
}

// asNotFound returns err if it is an ErrNotFound, and otherwise nil.
func asNotFound(err error) (e *Error) {
	if errors.As(err, &e) && errors.Is(e, ErrNotFound) {
		return e
	}
	return nil
}
