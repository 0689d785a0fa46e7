package verify

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// Some workers answer an error by recording the failure for a person, and acknowledging the
// message. Its change is missing then, but the message is not lost unnoticed.

// A setAside ends a trial, because the later states can't be those of the clean run.
type setAside struct { //nolint:errname // it is a result rather than a failure
	index int // of the message
	rows  []string
}

func (setAside) Error() string { return "the worker has set a message aside" }

var (
	// failureWord also matches the texts of the errors that verify raises.
	failureWord = regexp.MustCompile(`(?i)fail|error|exception|dead(\b|_|letter)|dlq|poison|reject|quarantin|yekbar.verify|lock wait timeout|deadlock found`)
	columnName  = regexp.MustCompile(`(^| )[^\s=]+=`)
	queryNumber = regexp.MustCompile(`^query \d+: `)
)

func speaksOfFailure(row string) bool {
	return failureWord.MatchString(columnName.ReplaceAllString(row, " "))
}

// failures returns the rows of --failures. Without that flag it returns the rows of all
// tables whose values, or whose table's name, speak of a failure.
func (t *trial) failures() ([]string, error) {
	if t.Failures != "" {
		return t.query("--failures", t.Failures)
	}
	rows, err := t.allRows()
	return slices.DeleteFunc(rows, func(row string) bool { return !speaksOfFailure(row) }), err
}

// newFailures returns the failures that were recorded since the present message began.
func (t *trial) newFailures() ([]string, error) {
	all, err := t.failures()
	return snapshot.Compare(t.recorded, all).Found, err
}

// findSetAside returns a setAside if the worker has set message i aside after an error.
func (t *trial) findSetAside(i int, state []string) error {
	if !t.check.raisesErrors {
		return nil
	}
	records, err := t.newFailures()
	if err == nil && t.clean.isSetAside(i, state, records) {
		return setAside{i, records}
	}
	return err
}

// isSetAside reports whether message i has left only the record of a failure: more such
// rows than without the fault, and no part of its change.
func (c *cleanRun) isSetAside(i int, state, records []string) bool {
	changed := snapshot.Compare(c.states[i], state)
	return len(records) > c.messages[i].failures && len(changed.Expected) <= len(changed.Found) && !slices.ContainsFunc(changed.Found, func(row string) bool {
		return slices.Contains(c.states[i+1], row) || (!speaksOfFailure(row) && !slices.Contains(records, queryNumber.ReplaceAllString(row, "")))
	})
}

// explainSetAside returns the Reason of a check with the verdict SetAside.
func (v *Verifier) explainSetAside(ids []string) string {
	reason := "After the error the worker records a failure, acknowledges the message, and doesn't try again: " + strings.Join(ids, ", ") + "."
	if v.Failures == "" {
		reason += "\nIf that is on purpose, and somebody acts on these rows, select them with --failures."
	}
	return reason
}
