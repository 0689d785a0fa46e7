package verify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const unreadable = "The worker drops, renames or locks something that the query reads, or the query doesn't fit the new rows."

func (t *trial) state() ([]string, error) { return t.query("--state", t.State...) }

// stateTables returns the tables that --state names.
func (t *trial) stateTables() []string {
	return mentioned(t.db.names.tables, strings.Join(t.State, " "))
}

// mostRows ends a query that reads a whole table.
const mostRows = " LIMIT 10000"

// allRows returns the rows of all tables, each one after its table's name and a colon.
func (t *trial) allRows() (all []string, err error) {
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	tables, err := t.db.column(ctx, t.server.quotedTables)
	for _, table := range tables {
		// A table that can't be read, or that the worker has just dropped, has no rows here.
		rows, _ := snapshot.Read(ctx, t.db.DB, []string{"SELECT * FROM " + table + mostRows})
		for _, row := range rows {
			all = append(all, unquote.Replace(table)+": "+row)
		}
	}
	return all, err
}

// tableOf returns the table of a row of allRows, in lower case and without its schema.
func tableOf(row string) string {
	name, _, _ := strings.Cut(row, ": ")
	return strings.ToLower(name[strings.LastIndex(name, ".")+1:])
}

// query returns the rows of a flag's queries. If they have never worked, the flag is wrong.
// Otherwise they are repeated for a while: a starting worker may drop a view and create it again.
func (t *trial) query(flag string, queries ...string) ([]string, error) {
	begin := time.Now()
	for {
		ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
		rows, err := snapshot.Read(ctx, t.db.DB, queries)
		cancel()
		if err == nil {
			t.workingFlags = appendNew(t.workingFlags, flag)
			return rows, nil
		}

		if !wait.For(t.ctx, interval) {
			return nil, t.ctx.Err()
		}
		if !t.serverAnswers() {
			return nil, fmt.Errorf("%s: the server no longer answers; run verify again when it does: %w", t.server.Database, err)
		}

		// If the worker has dropped a table, even a right query may never have worked.
		hasWorked := slices.Contains(t.workingFlags, flag)
		if !hasWorked && len(t.traffic.read(nil).wipes) == 0 {
			return nil, &ConfigError{fmt.Errorf("%s: %w", flag, err)}
		}

		if olderThan(begin, t.shortWait()) {
			return nil, &Failure{Problem: fmt.Sprintf("The query of %s keeps failing: %v", flag, t.hideSecrets(err)), Likely: unreadable, explained: true}
		}
	}
}

func (t *trial) serverAnswers() bool {
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	return t.db.PingContext(ctx) == nil
}
