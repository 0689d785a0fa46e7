// Package check finds the settings, rights and changes of tables under which sqlstore would fail,
// or would apply a message twice. Each problem says how to repair it.
//
// sqlstore's Check calls the methods of a [Checker] in their order. A method returns an error only
// if it could not make its check. It adds the problems that it finds to [Checker.Problems].
package check

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A Checker collects the problems that it finds over one connection.
type Checker struct {
	ctx    context.Context
	conn   *sql.Conn
	sql    query.Dialect
	claims string // the table's name in SQL
	failed func(what string, err error) error

	problems []error
	hidden   []string // tables to which the user has no rights, on MariaDB and MySQL
}

// New returns a Checker. failed makes the error of a check whose query has failed.
func New(ctx context.Context, conn *sql.Conn, d query.Dialect, failed func(what string, err error) error) *Checker {
	return &Checker{ctx: ctx, conn: conn, sql: d, claims: d.Table(schema.ProcessedMessages), failed: failed}
}

// Problems returns the problems that were found so far.
func (c *Checker) Problems() []error { return c.problems }

// Tables checks everything that makes a claim reliable, such as its key. Call it only if Columns
// has found the tables complete.
func (c *Checker) Tables() error {
	switch c.sql.Kind {
	case schema.PostgreSQL:
		return c.tablesPostgreSQL()
	case schema.MariaDB:
		return c.tablesMariaDB()
	}
	return c.tablesSQLite()
}

func (c *Checker) row(text string, args ...any) *sql.Row {
	return c.conn.QueryRowContext(c.ctx, text, args...)
}

// demand adds a problem unless ok.
func (c *Checker) demand(ok bool, class error, format string, args ...any) {
	if !ok {
		c.problem(class, format, args...)
	}
}

// problem adds a problem. SQL that repairs it stands at the end of the text, so
// that it can be copied.
func (c *Checker) problem(class error, format string, args ...any) {
	c.problems = append(c.problems, sqlerror.StoreErrorf("%w: %s", class, fmt.Sprintf(format, args...)))
}

// find calls row for each row of a query.
func (c *Checker) find(what string, row func(*sql.Rows) error, text string, args ...any) error {
	if err := c.read(row, text, args...); err != nil {
		return c.failed(what, err)
	}
	return nil
}

// list returns the first column of a query.
func (c *Checker) list(text string, args ...any) ([]string, error) {
	return query.Column[string](c.read, text, args...)
}

// read is a query.Func over the connection. It returns the driver's errors as they are.
func (c *Checker) read(row func(*sql.Rows) error, text string, args ...any) error {
	rows, err := c.conn.QueryContext(c.ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := row(rows); err != nil {
			return err
		}
	}
	return errors.Join(rows.Err(), rows.Close())
}

// A trait is something that the claims' table must have, such as the types of its key.
type trait struct {
	what  string
	want  []string
	query string // selects it; the argument is the table's name
}

// demandTraits adds one problem for all traits that differ. repair is SQL that restores them all.
// It must keep the rows: in new tables, messages that come again would be applied again.
func (c *Checker) demandTraits(repair string, traits ...trait) error {
	var differences []string
	for _, t := range traits {
		got, err := c.list(t.query, c.sql.Names.Bare(c.sql.Kind, schema.ProcessedMessages))
		if err != nil {
			return c.failed(t.what, err)
		}
		if !slices.Equal(got, t.want) {
			differences = append(differences, fmt.Sprintf("%s: found %q, want %q", t.what, got, t.want))
		}
	}

	c.demand(len(differences) == 0, yekbar.ErrSchema, "table %s is not as yekbar migrate makes it (%s). This repairs it, and keeps the claims: %s",
		c.claims, strings.Join(differences, "; "), repair)
	return nil
}

// demandNoTriggers adds a problem for each trigger that a query finds on the claims' table.
func (c *Checker) demandNoTriggers(text string) error {
	d := c.sql.Kind
	triggers, err := c.list(text, c.sql.Names.Bare(d, schema.ProcessedMessages))
	if err != nil {
		return c.failed("triggers", err)
	}

	for _, name := range triggers {
		c.problem(yekbar.ErrSchema, "trigger %s on table %s can change or swallow a claim: DROP TRIGGER %[1]s", schema.Quote(d, name), c.claims)
	}
	return nil
}

// firstError runs checks until one returns an error.
func firstError(checks ...func() error) error {
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}
