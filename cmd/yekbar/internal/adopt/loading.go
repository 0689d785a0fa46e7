package adopt

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
)

// loading is a file that is being loaded. JSON objects may add columns with
// every row.
type loading struct {
	ctx       context.Context
	tx        *sql.Tx
	table     *Table
	limit     rowLimit
	columns   []fileColumn
	index     map[string]int // of columns, by the name in lower case
	insert    *sql.Stmt      // of all columns; nil: to be prepared
	rows      int
	consumers map[string]int // rows by the value of the consumer's column
}

type fileColumn struct {
	name                          string
	flagged, id, source, consumer bool // a flag names it; which one
}

// column returns the index of a column. It adds a new column to the table.
func (l *loading) column(name string) (int, error) {
	i, known := l.index[strings.ToLower(name)]
	switch {
	case known:
		return i, nil
	case len(l.columns) == maxColumns:
		return 0, errManyColumns
	case len(name) > maxName:
		return 0, fmt.Errorf("the name of a column is longer than the limit of %d bytes: %.40q…", maxName, name)
	}
	text := "ALTER TABLE " + fileRows + " ADD COLUMN " + schema.Quote(schema.SQLite, name) + " TEXT"
	if len(l.columns) == 0 {
		text = "CREATE TABLE " + fileRows + " (" + schema.Quote(schema.SQLite, name) + " TEXT)"
	}
	if _, err := l.tx.ExecContext(l.ctx, text); err != nil {
		return 0, fmt.Errorf("column %q: %w", name, err)
	}
	isIt := func(flag string) bool { return flag != "" && sameName(flag, name) }
	l.index[strings.ToLower(name)] = len(l.columns)
	l.columns = append(l.columns, fileColumn{
		name:     name,
		flagged:  slices.ContainsFunc(l.table.flagged(), isIt),
		id:       isIt(l.table.ID),
		source:   isIt(l.table.Source),
		consumer: isIt(l.table.Consumer),
	})
	l.insert = nil
	return len(l.columns) - 1, nil
}

// idColumn returns the index of the ID's column, or -1.
func (l *loading) idColumn() int {
	return slices.IndexFunc(l.columns, func(c fileColumn) bool { return c.id })
}

// add adds a row. "" is NULL, and so are the columns after the last value.
func (l *loading) add(values []string) (err error) {
	row := make([]any, len(l.columns))
	id := ""
	isImported := l.table.Consumer == ""
	for i, c := range l.columns {
		var v string
		if i < len(values) {
			v = values[i]
		}
		switch {
		case !c.flagged:
			v = v[:min(len(v), keptOfOthers)]
		case len(v) > maxValue:
			return fmt.Errorf("the value of %q is longer than the limit of %d KiB; is it the right column?", c.name, maxValue>>10)
		case strings.ContainsRune(v, utf8.RuneError): // it finds invalid bytes too
			return fmt.Errorf("the value of %q is not UTF-8, or a character of it was lost. If the file has an older encoding, name it, as in --encoding windows-1252", c.name)
		case strings.ContainsRune(v, 0) && (c.id || c.source):
			return fmt.Errorf("the value of %q has a NUL byte: the file is damaged, or its values are padded. Export it again", c.name)
		case c.id:
			id = v
		case c.consumer:
			v = l.consumer(v)
			isImported = v == l.table.ConsumerValue
		}
		if v != "" {
			row[i] = v
		}
	}

	if isImported && !l.table.AsIs {
		if err := l.table.ids.add(id); err != nil {
			return err
		}
	}

	if l.insert == nil {
		if l.insert, err = l.tx.PrepareContext(l.ctx, "INSERT INTO "+fileRows+" VALUES ("+sqltext.Marks(len(l.columns))+")"); err != nil {
			return err
		}
	}
	l.rows++
	l.limit.left = maxRow
	_, err = l.insert.ExecContext(l.ctx, row...)
	return err
}

// consumer returns the value of --consumer-value if v is another spelling of it, and
// otherwise v. It counts all values but that one.
func (l *loading) consumer(v string) string {
	want := l.table.ConsumerValue
	if v == want {
		return v
	}
	same := !l.table.AsIs && sameWord(v, want)
	if l.consumers[v] > 0 || len(l.consumers) < valuesListed {
		l.consumers[v]++
	} else if !same {
		l.consumers["…"]++
	}
	if same {
		return want
	}
	return v
}

// noteConsumers names the rows that are ignored: the consumer's name may be mistyped in them.
func (l *loading) noteConsumers() {
	for _, v := range slices.Sorted(maps.Keys(l.consumers)) {
		n, what := l.consumers[v], "ignored, as of another consumer"
		if !l.table.AsIs && sameWord(v, l.table.ConsumerValue) {
			what = fmt.Sprintf("read as %q; --as-is prevents that", l.table.ConsumerValue)
		}
		l.table.note("%d %s with %s %.100q: %s", n, words.Form(n, "row", "rows"), l.table.Consumer, v, what)
	}
}
