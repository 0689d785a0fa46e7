package warning

import (
	"errors"
	"regexp"
	"slices"
	"syscall"
	"time"
)

// Causes remembers the causes in a series of failures, so that each is logged once. A refused
// password must not hide behind the outage that came before it.
//
// The zero value is empty. Assign it when a success ends the series.
type Causes struct {
	known []string
	last  time.Time // when the last one was new
}

// After manyCauses, only one in each slowCauses is new. That bounds the log if an error has
// words that always change.
const (
	manyCauses = 8
	slowCauses = time.Minute
)

// IsNew notes the error of a failure, and reports whether to log it.
func (c *Causes) IsNew(err error) bool {
	cause := causeOf(err)
	if slices.Contains(c.known, cause) {
		return false
	}
	if len(c.known) == manyCauses {
		if time.Since(c.last) < slowCauses {
			return false
		}
		c.known = slices.Delete(c.known, 0, 1)
	}
	c.known, c.last = append(c.known, cause), time.Now()
	return true
}

// Any reports whether a cause was logged. Then the end of the series needs a line, too.
func (c *Causes) Any() bool { return len(c.known) > 0 }

var (
	// values change from try to try: IDs, ports and durations.
	values = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S*\d\S*`)
	// status matches the codes of HTTP and SMTP, which are part of a cause.
	status = regexp.MustCompile(`^[45]\d\d\W?$`)
)

// causeOf prefers the error of the server or the system, which is the same for all kinds of calls.
func causeOf(err error) string {
	var errno syscall.Errno
	var server interface {
		error
		SQLState() string
	}
	switch {
	case err == nil:
		return ""
	case errors.As(err, &server):
		err = server
	case errors.As(err, &errno):
		err = errno
	}
	return values.ReplaceAllStringFunc(err.Error(), status.FindString)
}
