package minutes

import (
	"errors"
	"net"
	"syscall"

	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// Problem returns a text for Reading.Problems: a fixed sentence, and the kind of its cause if
// that is known. The error's own text may quote a payload or an address, so it is never used.
func Problem(sentence string, cause error) string {
	if kind := kindOf(cause); kind != "" {
		return sentence + " (" + kind + ")"
	}
	return sentence
}

func kindOf(err error) string {
	var named *kindError
	var errno syscall.Errno
	var op *net.OpError
	switch code := sqlerror.StateOrNumber(err); {
	case errors.As(err, &named):
		return named.kind
	case errorkind.IsCode(code):
		return "database error " + code
	case errors.As(err, new(*net.DNSError)):
		return "the name lookup fails"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &op) && op.Timeout():
		return "network timeout"
	}
	return ""
}

// WithKind returns err with a kind for Problem, such as "HTTP 401". Every viewer may see it.
func WithKind(err error, kind string) error { return &kindError{err, kind} }

type kindError struct {
	error
	kind string
}

func (e *kindError) Unwrap() error { return e.error }
