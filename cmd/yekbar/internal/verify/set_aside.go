package verify

import (
	"context"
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
	failureWord = regexp.MustCompile(`(?i)fail|error|exception|dead(\b|_|letter)|dlq|poison|reject|quarantin|yekbar.verify|lock wait timeout`)
	columnName  = regexp.MustCompile(`(^| )[^\s=]+=`)
	queryNumber = regexp.MustCompile(`^query \d+: `)
)

func speaksOfFailure(row string) bool {
	return failureWord.MatchString(columnName.ReplaceAllString(row, " "))
}

// failures returns the rows of --failures. Without that flag it returns the rows of all
// tables whose values, or whose table's name, speak of a failure.
func (t *trial) failures() (found []string, err error) {
	if t.Failures != "" {
		return t.query("--failures", t.Failures)
	}
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	tables, err := t.db.column(ctx, t.server.quotedTables)
	for _, table := range tables {
		// A table that can't be read, or that the worker has just dropped, shows no failure.
		rows, _ := snapshot.Read(ctx, t.db.DB, []string{"SELECT * FROM " + table + " LIMIT 10000"})
		for _, row := range rows {
			row = unquote.Replace(table) + ": " + row
			if speaksOfFailure(row) {
				found = append(found, row)
			}
		}
	}
	return found, err
}

// newFailures returns the failures that were recorded since its last call.
func (t *trial) newFailures() ([]string, error) {
	before := t.recorded
	var err error
	t.recorded, err = t.failures()
	return snapshot.Compare(before, t.recorded).Found, err
}

// isSetAside reports whether message i has left only the record of a failure: more such
// rows than without the fault, and no part of its change.
func (c *cleanRun) isSetAside(i int, state, records []string) bool {
	changed := snapshot.Compare(c.states[i], state)
	return len(records) > c.failures[i] && len(changed.Expected) <= len(changed.Found) && !slices.ContainsFunc(changed.Found, func(row string) bool {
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
