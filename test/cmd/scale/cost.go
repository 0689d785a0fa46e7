package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// A cost is the work of a server during some time.
type cost struct {
	seconds    float64
	statements float64 // BEGIN, SET and COMMIT count too
	buffers    float64 // PostgreSQL: pages that statements have used, from memory or from the disk
	xids       float64 // PostgreSQL: transaction IDs
	rowsRead   float64 // MariaDB
}

// count returns what the server does while work runs. what names the time in the list of --top.
func (s *site) count(what string, work func()) cost {
	if s.store != mariaDBStore {
		s.exec("SELECT pg_stat_statements_reset()")
	}
	before, began := s.counters(), time.Now()
	work()
	after := s.counters()

	c := cost{
		seconds: time.Since(began).Seconds(), statements: after.statements - before.statements,
		buffers: after.buffers - before.buffers, xids: after.xids - before.xids, rowsRead: after.rowsRead - before.rowsRead,
	}
	if s.store == mariaDBStore {
		c.statements-- // the query for the counters
	} else if s.options.top > 0 {
		s.listStatements(what, "calls")
		s.listStatements(what, "buffers")
	}
	return c
}

func (s *site) counters() (c cost) {
	if s.store == mariaDBStore {
		s.check(s.admin.QueryRowContext(s.ctx, `
			SELECT SUM(IF(VARIABLE_NAME = 'QUESTIONS', VARIABLE_VALUE, 0)), SUM(IF(VARIABLE_NAME = 'ROWS_READ', VARIABLE_VALUE, 0))
			FROM information_schema.GLOBAL_STATUS`).Scan(&c.statements, &c.rowsRead))
		return c
	}
	s.check(s.admin.QueryRowContext(s.ctx, `
		SELECT COALESCE(SUM(calls), 0), COALESCE(SUM(shared_blks_hit + shared_blks_read), 0), pg_snapshot_xmax(pg_current_snapshot())::text
		FROM pg_stat_statements`).Scan(&c.statements, &c.buffers, &c.xids))
	return c
}

// addCost adds the counters that the site's server has to its row, divided by per.
func (s *site) addCost(unit string, c cost, per float64) {
	s.row.add("statements"+unit, c.statements/per)
	if s.store == mariaDBStore {
		s.row.add("rows read"+unit, c.rowsRead/per)
		return
	}
	s.row.add("buffers"+unit, c.buffers/per)
	s.row.add("transaction IDs"+unit, c.xids/per)
}

func (s *site) listStatements(what, order string) {
	rows, err := s.admin.QueryContext(s.ctx, `
		SELECT calls, shared_blks_hit + shared_blks_read AS buffers, query
		FROM pg_stat_statements
		WHERE calls > 0
		ORDER BY `+order+` DESC
		LIMIT $1`, s.options.top)
	s.check(err)
	defer rows.Close()

	s.row.notes += fmt.Sprintf("%s: %s, by %s\n\n       calls  buffers each\n", s.row.name, what, order)
	for rows.Next() {
		var calls, buffers int64
		var text string
		s.check(rows.Scan(&calls, &buffers, &text))
		s.row.notes += fmt.Sprintf("    %8d  %12d  %s\n", calls, buffers/calls, shorten(text))
	}
	s.check(rows.Err())
	s.row.notes += "\n"
}

// shorten returns the beginning and the end of a statement, on one line.
func shorten(text string) string {
	const head, tail = 70, 110
	text = strings.NewReplacer(`"yekbar".`, "", "pg_catalog.", "", `"`, "").Replace(strings.Join(strings.Fields(text), " "))
	if len(text) <= head+tail {
		return text
	}
	return text[:head] + " … " + text[len(text)-tail:]
}

// residentMB returns the memory of a process, without its program's code. Only Linux tells it.
func residentMB(pid int) string { return memoryOf(pid, "RssAnon:", 1000) }

// peakMiB returns the most memory that a process has had, with its program's code.
func peakMiB(pid int) string { return memoryOf(pid, "VmHWM:", 1024) }

func memoryOf(pid int, field string, kBPerUnit int) string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // without it, the scan fails
	_, rest, _ := strings.Cut(string(status), field)
	var kB int
	if _, err := fmt.Sscan(rest, &kB); err != nil {
		return "unknown"
	}
	return fmt.Sprint(kB / kBPerUnit)
}
