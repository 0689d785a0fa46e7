package stack

import (
	"errors"
	"strings"
)

// WithPlace returns err with a result of Place, which PlaceOf finds. The text stays the same.
func WithPlace(err error, place string) error { return &placedError{err, place} }

type placedError struct {
	error
	place string
}

func (e *placedError) Unwrap() error { return e.error }

// PlaceOf returns the place that WithPlace has given to err, or "".
func PlaceOf(err error) string {
	if placed, ok := errors.AsType[*placedError](err); ok {
		return placed.place
	}
	return ""
}

// IsPlace reports whether a text has the form of a result of Place or PanicPlace.
func IsPlace(text string) bool {
	own, inLibrary, hasTwo := strings.Cut(text, " in ")
	return isCall(own) && (!hasTwo || isCall(inLibrary))
}

// isCall reports whether a text has the form "shop.reserve (stock.go:42)".
func isCall(text string) bool {
	function, rest, _ := strings.Cut(text, " (")
	file, line, _ := strings.Cut(rest, ":")
	line, isClosed := strings.CutSuffix(line, ")")

	isNumber := line != "" && strings.Trim(line, "0123456789") == ""
	return isClosed && isNumber && !strings.ContainsAny(function+file, " ,[]\n")
}
