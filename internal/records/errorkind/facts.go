package errorkind

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// Facts are what every viewer may see of an error. An empty field is unknown.
type Facts struct {
	Kind  Kind
	Code  string // an SQLSTATE, the number of a database's error, or a status of HTTP or SMTP
	Place string // in the code, as "shop.reserve (stock.go:42)"
}

// Stored returns the facts in the stamp of a stored error. Errors of earlier releases have none.
func Stored(text string) Facts {
	_, stamp := plain.Unstamp(text)
	return Facts{Kind(stamp.Kind), stamp.Code, stamp.Place}.checked()
}

// String returns the facts on one line, as "database 23505", or "" if none is known.
func (f Facts) String() string {
	text := strings.TrimSpace(string(f.Kind) + " " + f.Code)
	if f.Place != "" {
		text += " at " + f.Place
	}
	return strings.TrimSpace(text)
}

// checked drops each fact that has the wrong form. Any error may have a method SQLState, for
// example, and a later release may store more kinds.
func (f Facts) checked() Facts {
	if !slices.Contains(All, f.Kind) {
		f.Kind = ""
	}
	if !IsCode(f.Code) {
		f.Code = ""
	}
	if len(f.Place) > plain.MaxPlace || !stack.IsPlace(f.Place) {
		f.Place = ""
	}
	return f
}

// IsCode reports whether a text has the form of 401, 1062 or 42P01. An SQLSTATE has five characters
// too, but one without a digit could be a word.
func IsCode(text string) bool {
	const digits, capitals = "0123456789", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	return len(text) <= len("42P01") && strings.Trim(text, digits+capitals) == "" && strings.ContainsAny(text, digits)
}
