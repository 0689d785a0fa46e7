package adopt

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const separators = ",;\t|"

// nulls are how tools write NULL: those of SQL Server, MySQL, graphical clients and pandas.
var nulls = []string{"NULL", `\N`, "null", "(null)", "[NULL]", "<null>", "NaT"}

var (
	// decoration matches what psql, sqlcmd, mysql and Markdown print around the rows.
	decoration = regexp.MustCompile("^(?:[-+:= ]*--[-+:= ]*|\\(\\d+ rows?(?: affected)?\\)|\\d+ rows? in set.*|```\\w*)$")
	totals     = regexp.MustCompile(`(?i)^(?:(?:grand )?totals?|sum):?$`)
	quotedText = regexp.MustCompile(`"[^"]*"`)
)

func (l *loading) readCSV(text *bufio.Reader) error {
	begin, _ := text.Peek(lookAhead)
	before, header := l.table.headerLine(string(begin))
	r := &csvReader{in: text, separator: separator(header), lines: bytes.Count(begin[:before], []byte("\n"))}
	_, _ = text.Discard(before) // it was read already
	if len(l.table.Columns) == 1 {
		r.separator = '\n' // an ID may contain the others
	}
	if err := l.addColumns(l.table.Columns); err != nil {
		return err
	}
	for {
		line := r.lines + 1
		switch values, err := r.row(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("as CSV, line %d: %w", line, err)
		case values != nil:
			if err := l.addCSV(values, line); err != nil {
				return err
			}
		}
	}
}

func (l *loading) addCSV(values []string, line int) error {
	for len(values) > 0 && values[len(values)-1] == "" {
		values = values[:len(values)-1]
	}
	id := l.idColumn()
	hasID := id >= 0 && id < len(values)
	switch {
	case !slices.ContainsFunc(values, func(v string) bool { return v != "" && !decoration.MatchString(v) }):
		return nil
	case len(l.columns) == 0:
		return l.addColumns(values)
	case len(values) > len(l.columns):
		return fmt.Errorf("as CSV: line %d has %d values, more than there are columns. A value that contains the separator needs quotes", line, len(values))
	case hasID && strings.TrimPrefix(values[id], "\ufeff") == l.columns[id].name: // several exports in one file
		return nil
	case hasID && !l.table.AsIs && totals.MatchString(values[id]) && l.onlyID(values):
		l.table.note("line %d is ignored, as a row of totals; --as-is prevents that", line)
		return nil
	}
	for i, v := range values {
		if slices.Contains(nulls, v) {
			values[i] = ""
		}
	}
	if err := l.add(values); err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	return nil
}

// onlyID reports whether the ID is a row's only value that the flags ask for.
func (l *loading) onlyID(values []string) bool {
	for i, v := range values {
		if c := l.columns[i]; v != "" && c.flagged && !c.id {
			return false
		}
	}
	return true
}

// addColumns adds the columns that a CSV file names.
func (l *loading) addColumns(names []string) error {
	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return sameName(name, l.table.ID) }) {
		return fmt.Errorf("--id-column: there is no column %q; it has: %s. If the file doesn't name its columns, add --columns", l.table.ID, listed(names))
	}
	for i, name := range names {
		if name == "" {
			name = fmt.Sprintf("column %d", i+1)
		}
		if at, err := l.column(name); err != nil {
			return err
		} else if at < i {
			return fmt.Errorf("it names the column %q twice", name)
		}
	}
	return nil
}

// headerLine returns the line that names the columns, and how many bytes come before it.
// There may be a title and other details above it. It is the first of the lines with the ID
// column that name most of the flags' columns; without one, the first line.
func (t *Table) headerLine(begin string) (before int, header string) {
	header, _, _ = strings.Cut(strings.TrimLeft(begin, " \n"), "\n")
	if t.Columns != nil {
		return 0, header
	}
	at, fewest := 0, len(t.flagged())
	for line := range strings.Lines(begin) {
		names := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(separators+`"`, c) })
		has := func(flag string) bool {
			return slices.ContainsFunc(names, func(name string) bool { return sameName(name, flag) })
		}
		if missing := len(slices.DeleteFunc(t.flagged(), has)); missing < fewest && has(t.ID) {
			before, header, fewest = at, line, missing
		}
		at += len(line)
	}
	return before, header
}

// separator returns the most frequent separator of a line. Where numbers have a
// decimal comma, spreadsheets separate values with semicolons.
func separator(line string) byte {
	line = quotedText.ReplaceAllString(line, "")
	best, most := byte(','), 0
	for i := range len(separators) {
		if n := strings.Count(line, separators[i:i+1]); n > most {
			best, most = separators[i], n
		}
	}
	return best
}

// A csvReader reads rows. encoding/csv can't do that here: it needs 40 bytes of memory
// for each separator of a line. And it refuses the bare quotes that mysql and sqlcmd
// print, unless it also lets a quote that is not closed swallow the following rows.
type csvReader struct {
	in        *bufio.Reader
	separator byte
	lines     int // that were read to their end
	value     []byte
}

// row returns the values of the next row, none for an empty line, or io.EOF.
func (r *csvReader) row() (values []string, err error) {
	if next, err := r.in.Peek(1); err != nil {
		return nil, err
	} else if next[0] == '\n' {
		r.lines++
		_, err := r.in.Discard(1)
		return nil, err
	}
	for last := false; !last; {
		if last, err = r.readValue(); err != nil {
			return nil, err
		}
		v := clip(r.value)
		if len(v) > 2 && strings.HasPrefix(v, `="`) && strings.HasSuffix(v, `"`) {
			v = v[2 : len(v)-1] // keeps a spreadsheet from changing a number
		}
		if len(values) < maxColumns {
			values = append(values, v)
		} else if v != "" {
			return nil, errManyColumns
		}
	}
	return values, nil
}

// readValue reads into r.value, and reports whether it is the last one of its row.
func (r *csvReader) readValue() (last bool, err error) {
	r.value = r.value[:0]
	for closed := false; ; {
		c, err := r.in.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return true, nil
		case err != nil:
			return false, err
		case c == '\n':
			r.lines++
			return true, nil
		case c == r.separator:
			return false, nil
		case (c == ' ' || c == '\t') && (closed || len(r.value) == 0):
		case closed:
			return false, errors.New(`text follows the quote that ends a value. Inside quotes, write a quote as ""`)
		case c == '"' && len(r.value) == 0:
			if err := r.readQuoted(); err != nil {
				return false, err
			}
			closed = true
		default:
			r.keep(c)
		}
	}
}

// readQuoted reads up to the quote that ends a value.
func (r *csvReader) readQuoted() error {
	for {
		c, err := r.in.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return errors.New("a quote is not closed")
		case err != nil:
			return err
		case c == '\n':
			r.lines++
		case c == '"':
			if next, _ := r.in.Peek(1); string(next) != `"` { // the next read returns an error again
				return nil
			}
			_, _ = r.in.Discard(1) // it was read already
		}
		r.keep(c)
	}
}

func (r *csvReader) keep(c byte) {
	if len(r.value) <= maxValue {
		r.value = append(r.value, c)
	}
}
