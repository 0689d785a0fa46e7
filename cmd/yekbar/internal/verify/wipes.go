package verify

import (
	"errors"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// Sample programs, and ORMs that are set up for development, drop or empty their tables at each
// start. Most checks restart the worker, and would blame the lost rows on its transactions.

const (
	keepTables = "Let it keep its tables and their rows, as with CREATE TABLE IF NOT EXISTS, and put the first rows into --setup."
	wipesState = "The worker's start resets its tables. " + keepTables
)

var (
	// wiping matches a statement that removes all rows of tables.
	wiping     = regexp.MustCompile(`^(?:(drop table|truncate) (.*)|(create or replace table) ([^ (]+).*|(delete from) (\S+))$`)
	dropSchema = regexp.MustCompile(`^drop schema (?:if exists )?(\S+)`)
	sqlComment = regexp.MustCompile(`(?s:/\*.*?\*/)|--.*`)
)

// wipedBy returns the statements of a text that wipe a schema or one of the tables, in short form.
func (n names) wipedBy(text string) (wipes []string) {
	for statement := range strings.SplitSeq(sqlComment.ReplaceAllString(text, " "), ";") {
		// The patterns expect lower case, no quotation marks, and single spaces.
		statement = unquote.Replace(strings.ToLower(statement))
		statement = strings.Join(strings.Fields(statement), " ")

		if match := wiping.FindStringSubmatch(statement); match != nil {
			// Only one of the pattern's three alternatives has matched. The other groups are empty.
			command := match[1] + match[3] + match[5]
			targets := match[2] + match[4] + match[6]
			for _, table := range mentioned(n.tables, targets) {
				wipes = append(wipes, strings.ToUpper(command)+" "+table)
			}
		} else if match := dropSchema.FindStringSubmatch(statement); match != nil && len(n.tables) > 0 {
			wipes = append(wipes, "DROP SCHEMA "+match[1])
		}
	}
	return wipes
}

// blameWipes puts the worker's wipes before another likely mistake. They may also be harmless.
func (s seen) blameWipes(likely string) string {
	if len(s.wipes) == 0 {
		return likely
	}
	sends := "The worker sends " + strings.Join(s.wipes, " and ")
	if likely == wipesState {
		return sends + " at its start. " + keepTables
	}
	return sends + ". If it does so at its start, each restart loses rows. " + keepTables + " Otherwise: " + likely
}

// restart ends the worker. If it has wiped a table, the next start alone must keep the state:
// copies of the messages could bring the lost rows back, and hide the loss.
func (t *trial) restart(state []string) error {
	if err := t.endWorker(0); err != nil {
		return err
	}
	if len(t.traffic.read(nil).wipes) == 0 {
		return nil
	}

	// until starts the next worker. Its start is over when it sends no new kinds of statements.
	err := t.until(func() (bool, error) {
		return olderThan(t.traffic.lastNew(t.worker), t.Settle) || olderThan(t.worker.began, t.Timeout/4), nil
	})
	if err != nil && !errors.Is(err, errTimeout) {
		return err
	}

	anyState := func([]string) bool { return true }
	found, err := t.settle(anyState, t.Settle)
	if errors.Is(err, errTimeout) {
		return t.unacknowledged()
	}
	if err != nil {
		return err
	}

	if difference := snapshot.Compare(state, found); !difference.Empty() {
		return &Failure{Problem: "The restart alone has changed the state.", Difference: difference, Likely: wipesState}
	}
	return nil
}
