package mark

import (
	"errors"
	"slices"
	"strings"
)

// Anybody who reaches its port can read a probe, and the error of a handler, a broker or a driver can
// quote a payload or an address. So each problem gets a summary, which names the part and the kind of
// problem. A probe shows only the summaries.

// WithSummary returns err with a summary. The error's text stays the same. The summary must have
// only Yekbar's own words, and the name of a consumer or a relay. WithSummary returns nil for nil.
func WithSummary(summary string, err error) error {
	if err == nil {
		return nil
	}
	return &summarizedError{text: err.Error(), summary: summary, err: err}
}

// OwnSummary returns err with its own text as the summary. That text must have nothing from outside.
func OwnSummary(err error) error { return WithSummary(err.Error(), err) }

// Summarize returns an error whose text has one line for each summary in err, and nothing else.
// errors.Is and errors.As still find err. Summarize returns nil for nil.
func Summarize(err error) error {
	if err == nil {
		return nil
	}
	lines := strings.Join(slices.Compact(summaries(err)), "\n")
	return &summarizedError{text: lines, summary: lines, err: err}
}

// summaries returns the outermost summaries in err.
func summaries(err error) (all []string) {
	switch e := err.(type) { //nolint:errorlint // this function unwraps
	case nil:
		return []string{"a part has a problem: see the log"}
	case *summarizedError:
		return []string{e.summary}
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			all = append(all, summaries(part)...)
		}
		return all
	}
	return summaries(errors.Unwrap(err))
}

type summarizedError struct {
	text    string
	summary string
	err     error
}

func (e *summarizedError) Error() string { return e.text }
func (e *summarizedError) Unwrap() error { return e.err }
