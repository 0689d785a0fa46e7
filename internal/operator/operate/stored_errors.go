package operate

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// A stored error ends with a plain.Stamp. Fields for JSON have the text alone. The others keep
// the stamp, because errortext and errorkind need it.

// An ErrorStamp says when an error happened. Errors of earlier releases have an empty one.
type ErrorStamp struct {
	At      Time   `json:"at"`
	Release string `json:"release"`
}

// unstampAll returns the texts of errors and their stamps, index by index.
func unstampAll(stored []string) (texts []string, stamps []ErrorStamp) {
	texts, stamps = make([]string, len(stored)), make([]ErrorStamp, len(stored))
	for i := range stored {
		text, stamp := plain.Unstamp(stored[i])
		texts[i], stamps[i] = text, ErrorStamp{Time{stamp.At}, stamp.Release}
	}
	return texts, stamps
}

// A RepeatedError is the error of one attempt, or of several in a row in the same release.
type RepeatedError struct {
	Error       string
	Times       int
	First, Last time.Time // zero: unknown
	Release     string
}

// RepeatedErrors joins the errors of a message that repeat.
func RepeatedErrors(stored []string) (all []RepeatedError) {
	for _, e := range stored {
		text, stamp := plain.Unstamp(e)
		n := len(all) - 1
		if n < 0 || text != plain.Unstamped(all[n].Error) || stamp.Release != all[n].Release || stamp.At.IsZero() != all[n].Last.IsZero() {
			all = append(all, RepeatedError{Error: e, First: stamp.At, Release: stamp.Release})
			n++
		}
		all[n].Last = stamp.At
		all[n].Times++
	}
	return all
}

// errorsOf returns a message's errors without the prefix that names the
// consumer and the message: the output already says both.
func errorsOf(h *yekbar.HeldMessage) []string {
	all := slices.Clone(h.Errors)
	for i, e := range all {
		all[i] = withoutNames(h, e)
	}
	return all
}

func withoutNames(h *yekbar.HeldMessage, text string) string {
	for _, begin := range []string{"yekbar: consumer ", "yekbar/effect: "} {
		if rest, ok := cutQuoted(text, begin, h.Consumer); ok {
			rest, ok = cutQuoted(rest, ": message ", h.MessageID)
			if ok && strings.HasPrefix(rest, ": ") {
				text = rest[len(": "):]
			}
		}
	}
	return text
}

// cutQuoted cuts a prefix from text, and then a name as %q prints it.
func cutQuoted(text, prefix, name string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(text, prefix)
	if !ok {
		return "", false
	}
	if n := len(name) + 1; len(rest) > n && rest[0] == '"' && rest[1:n] == name && rest[n] == '"' { // most names need no escapes
		return rest[n+1:], true
	}
	return strings.CutPrefix(rest, strconv.Quote(name))
}

// lastError returns a message's last error as errorsOf does, or "".
func lastError(h *yekbar.HeldMessage) string { return withoutNames(h, last(h.Errors)) }

func last(errors []string) string {
	if len(errors) == 0 {
		return ""
	}
	return errors[len(errors)-1]
}
