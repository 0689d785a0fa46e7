package adopt

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// maxNotes is how many notes a file may cause.
const maxNotes = 50

// A Table describes the other inbox: a table or a view, and what its columns mean.
type Table struct {
	Name   string // NAME or SCHEMA.NAME; for a file, the file's name
	Loaded bool   // the rows come from a file that Load has read
	// Columns names the columns of a CSV file that doesn't do that itself.
	Columns []string
	// AsIs takes IDs and the consumer's name as they are, although they look changed.
	AsIs bool
	// Encoding is that of a file without a byte-order mark; "": UTF-8. Columns that no flag
	// names may have any.
	Encoding string

	ID     string // column with the message's ID
	IDCase string // "lower": turn IDs into lower case; otherwise keep them
	Source string // column with the message's source; "": messages have none

	Time    string // column with the time of processing; "": unknown
	Unit    string // one of Units, if the times are numbers
	Order   string // one of Orders; "": the one that the dates show
	Untimed bool   // rows without a time were processed, too
	Unsent  bool   // also take rows whose handler's own messages were not delivered

	Consumer      string // column with the consumer's name; "": the table has one consumer
	ConsumerValue string // what Consumer has in the rows to import

	Done      string // column that says whether the message was processed; "": all were
	DoneValue string // what Done has in the rows that were processed

	ids     idSurvey
	notes   []string        // for the person: how values were read
	notDone map[string]bool // the values of Done that the report names
}

// flagged returns the columns that the flags name.
func (t *Table) flagged() []string {
	return slices.DeleteFunc([]string{t.ID, t.Source, t.Time, t.Consumer, t.Done}, func(name string) bool { return name == "" })
}

func (t *Table) note(format string, args ...any) {
	if len(t.notes) < maxNotes {
		t.notes = append(t.notes, fmt.Sprintf(format, args...))
	}
}

// Query returns the query for the rows to import.
func (t *Table) Query(d schema.Dialect) (text string, args []any) {
	text = "SELECT " + asText(d, t.ID) + ", " + asText(d, t.Source) + ", " + asTime(d, t.Time) + ", " + asText(d, t.Done) + " FROM " + t.quoted(d)
	where, args := t.whereConsumer(d)
	if where != "" {
		text += " WHERE " + where
	}
	return text, args
}

// whereConsumer returns the condition for the consumer's rows; "" if the table
// has no others.
func (t *Table) whereConsumer(d schema.Dialect) (where string, args []any) {
	if t.Consumer == "" {
		return "", nil
	}
	return asText(d, t.Consumer) + sqltext.Number(d, " = ?"), []any{t.ConsumerValue}
}

func (t *Table) quoted(d schema.Dialect) string {
	if t.Loaded {
		return schema.Quote(d, fileRows)
	}
	var name []string
	for part := range strings.SplitSeq(t.Name, ".") {
		name = append(name, schema.Quote(d, part))
	}
	return strings.Join(name, ".")
}

// asText returns an expression that reads a column as text; NULL for "".
func asText(d schema.Dialect, column string) string {
	switch quoted := schema.Quote(d, column); {
	case column == "":
		return "NULL"
	case d == schema.PostgreSQL:
		return "CAST(" + quoted + " AS text)"
	case d == schema.SQLite:
		return "CAST(" + quoted + " AS TEXT)"
	default:
		return quoted // the server sends text, or the bytes of a binary column
	}
}

// asTime returns an expression that reads a column of times. A value that is
// not a valid time doesn't fail the query.
func asTime(d schema.Dialect, column string) string {
	if column != "" && d == schema.PostgreSQL {
		// JSON has times in ISO 8601, whatever DateStyle says. It has
		// "infinity" as text, which the driver can't read otherwise.
		return "pg_catalog.to_jsonb(" + schema.Quote(d, column) + ") #>> '{}'"
	}
	return asText(d, column)
}

// Rows reads the table with one query, on a connection of its own.
func (t *Table) Rows(ctx context.Context, db *sql.DB, d schema.Dialect) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		stopped := false
		err := t.read(ctx, db, d, func(r Row) bool {
			stopped = !yield(r, nil)
			return !stopped
		})
		if err != nil && !stopped {
			yield(Row{}, err)
		}
	}
}

func (t *Table) read(ctx context.Context, db *sql.DB, d schema.Dialect, take func(Row) bool) (err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if d == schema.MariaDB {
		// The server converts TIMESTAMP columns to the session's time zone.
		if _, err := conn.ExecContext(ctx, "SET time_zone = '+00:00'"); err != nil {
			return err
		}
	}
	text, args := t.Query(d)
	rows, err := conn.QueryContext(ctx, text, args...)
	if err != nil {
		return t.failed(err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var id, source, done sql.NullString
		var at any
		if err := rows.Scan(&id, &source, &at, &done); err != nil {
			return t.failed(err)
		}
		if !take(t.row(id.String, source.String, at, done)) {
			return nil
		}
	}
	if err := rows.Err(); err != nil {
		return t.failed(err)
	}
	return nil
}

// A ReadError says that the other inbox can't be read.
type ReadError struct {
	Table string
	Err   error
}

func (e *ReadError) Error() string {
	return fmt.Sprintf("read %s: %v; check --table and the --…-column flags", e.Table, e.Err)
}

// Unwrap returns Err.
func (e *ReadError) Unwrap() error { return e.Err }

func (t *Table) failed(err error) error { return &ReadError{t.Name, err} }

// row finds out whether a row's message was processed, and when.
func (t *Table) row(id, source string, at any, done sql.NullString) Row {
	r := Row{Source: source, ID: id, Unfit: t.damage(id)}
	if t.IDCase == "lower" {
		r.ID = strings.ToLower(id)
	}
	if t.Loaded && !t.AsIs && isPadded(source) {
		r.Unfit = "the source begins or ends with white space, unlike the message's source: remove it in the file"
	}
	if t.Done != "" && !sameStatus(done.String, t.DoneValue) {
		r.Unfit, r.Value = t.whyNotDone(done.String)
	}
	if r.Unfit != "" || t.Time == "" {
		return r
	}
	if at == nil {
		if !t.Untimed {
			r.Unfit = fmt.Sprintf("it has no %s, so the message may not have been processed; the broker delivers it again. If every row was processed, add --untimed", t.Time)
		}
		return r
	}
	when, err := parseTime(at, cmp.Or(t.Order, t.Unit))
	if err != nil && (!t.Untimed || !errors.Is(err, errTooEarly)) {
		r.Unfit, r.Value = fmt.Sprintf("%s %v", t.Time, err), valueText(at)
	}
	r.At = when
	return r
}

// whyNotDone gives each value of Done a reason of its own, so that the report shows them
// all. Only a person knows whether Handled2 is a way to say Handled.
func (t *Table) whyNotDone(done string) (why, value string) {
	if t.notDone == nil {
		t.notDone = map[string]bool{}
	}
	if !t.notDone[done] && len(t.notDone) >= valuesListed {
		return fmt.Sprintf("not processed, because %s is not %q, but yet another value; is it the right column?", t.Done, t.DoneValue), done
	}
	t.notDone[done] = true
	why = fmt.Sprintf("not processed, because %s is not %q but %.100q; the broker delivers the message again", t.Done, t.DoneValue, done)
	if done != "" {
		why += ". If this value also means processed, run the command again with it as --done-value"
	}
	return why, ""
}
