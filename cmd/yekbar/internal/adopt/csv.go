package adopt

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const (
	separators = ",;\t|"
	// noSeparator makes encoding/csv return each line as one value. It is ASCII's unit separator.
	noSeparator = '\x1f'
)

// nulls are how tools write NULL: those of SQL Server, MySQL, graphical clients and pandas.
var nulls = []string{"NULL", `\N`, "null", "(null)", "[NULL]", "<null>", "NaT"}

var (
	// ruler matches the line that psql, sqlcmd and mysql print below the names of the columns.
	ruler = regexp.MustCompile(`^[-+:= ]*--[-+:= ]*$`)
	// rowCount matches the line that they print below the rows.
	rowCount   = regexp.MustCompile(`^(?:\(\d+ rows?(?: affected)?\)|\d+ rows? in set.*)$`)
	quotedText = regexp.MustCompile(`"[^"]*"`)
)

// A csvFile is a CSV file or a list of IDs that is being loaded.
type csvFile struct {
	*loading
	header  []string // the names of the columns
	printed bool     // it is a table that a database's client has printed, with padded values
}

// readCSV loads text, whose first bytes are begin.
func (l *loading) readCSV(text *bufio.Reader, begin string) error {
	title, header := l.table.headerLine(begin)
	_, _ = text.Discard(len(title)) // it was read already
	titleLines := strings.Count(title, "\n")

	r := csv.NewReader(text)
	r.FieldsPerRecord = -1 // empty rows are shorter
	r.Comma = separator(header)
	r.TrimLeadingSpace = r.Comma != '\t' // with tabs it would skip empty values
	isList := len(l.table.Columns) == 1
	if isList {
		r.Comma = noSeparator // an ID may contain the others
	}

	f := &csvFile{loading: l}
	if err := f.addColumns(l.table.Columns); err != nil {
		return err
	}

	for {
		values, err := r.Read()
		if errors.Is(err, io.EOF) {
			return l.table.ids.doubtOfLines(isList)
		}
		if syntax, ok := errors.AsType[*csv.ParseError](err); ok {
			return fmt.Errorf("as CSV, line %d: %s", titleLines+syntax.StartLine, quoteProblem(syntax))
		}
		if err != nil {
			return err
		}

		if err := f.addLine(values); err != nil {
			line, _ := r.FieldPos(0)
			return fmt.Errorf("line %d: %w", titleLines+line, err)
		}
	}
}

// quoteProblem explains an error of encoding/csv. Its option LazyQuotes would accept these files,
// but a quote that is not closed would then swallow the following rows.
func quoteProblem(err *csv.ParseError) string {
	if errors.Is(err, csv.ErrBareQuote) {
		return "a value contains a quote, but is not in quotes itself. Export real CSV, as psql --csv does, or only the columns that the flags name"
	}
	return `a quote is not closed, or text follows the closing quote. Remove that text; inside quotes, write a quote as ""`
}

// addLine adds the header or a row. It skips empty rows, and the lines around a printed table.
func (f *csvFile) addLine(values []string) error {
	f.trim(values)
	for len(values) > 0 && values[len(values)-1] == "" {
		values = values[:len(values)-1]
	}

	switch {
	case len(values) == 0, len(values) == 1 && rowCount.MatchString(values[0]):
		return nil
	case isRuler(values):
		return f.addRuler()
	case f.header == nil:
		return f.addColumns(values)
	case len(values) > len(f.header):
		return fmt.Errorf("it has %d values, more than there are columns. A value that contains the separator needs quotes", len(values))
	case f.repeatsHeader(values): // several exports in one file
		return nil
	case f.namesColumns(values) && !f.table.AsIs:
		return errors.New("it has the name of a column instead of an ID. Export one table with a row on each line: psql needs --csv instead of -x")
	}

	for i, v := range values {
		if slices.Contains(nulls, v) {
			values[i] = ""
		}
	}
	return f.add(values)
}

// trim removes white space around the values. The ID and the source keep theirs, because it may
// belong to them, unless the table is printed with padding.
func (f *csvFile) trim(values []string) {
	for i, v := range values {
		identifies := i < len(f.columns) && (f.columns[i].id || f.columns[i].source)
		if trimmed := strings.TrimSpace(v); !identifies || f.printed || trimmed == "" {
			values[i] = trimmed
		}
	}
}

func isRuler(values []string) bool {
	return !slices.ContainsFunc(values, func(v string) bool { return v != "" && !ruler.MatchString(v) })
}

func (f *csvFile) addRuler() error {
	if f.table.Columns != nil && f.rows == 1 && !f.printed {
		return errors.New("the line above it names the columns: leave out --columns")
	}
	f.printed = f.printed || f.rows == 0
	return nil
}

// repeatsHeader reports whether a line names the columns as the header or --columns does.
func (f *csvFile) repeatsHeader(values []string) bool {
	return slices.EqualFunc(values, f.header, func(v, name string) bool {
		return strings.EqualFold(strings.Trim(v, "\ufeff "), name)
	})
}

// namesColumns reports whether a line has the name of a column where its ID should be.
func (f *csvFile) namesColumns(values []string) bool {
	id := f.idColumn()
	if id >= len(values) {
		return false
	}

	// In a list, a line of psql -x is one value.
	if strings.HasPrefix(values[id], f.header[id]+"|") {
		return true
	}
	isIDName := func(v string) bool { return strings.TrimSpace(v) == f.header[id] }
	return slices.Contains(f.header, strings.TrimSpace(values[id])) && slices.ContainsFunc(values, isIDName)
}

// addColumns adds the columns that the header or --columns names.
func (f *csvFile) addColumns(names []string) error {
	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return sameName(name, f.table.ID) }) {
		return fmt.Errorf("--id-column: there is no column %q; it has: %s. If the file doesn't name its columns, add --columns", f.table.ID, listed(names))
	}

	for i, name := range names {
		if name == "" {
			name = fmt.Sprintf("column %d", i+1)
		}
		at, err := f.column(name)
		if err != nil {
			return err
		}
		if at < i {
			return fmt.Errorf("it names the column %q twice", name)
		}
	}
	f.header = names
	return nil
}

// headerLine returns the line that names the columns, and the text above it, such as a title.
// It is the first of the lines with the ID column that name most of the flags' columns; without
// one, the first line.
func (t *Table) headerLine(begin string) (title, header string) {
	header, _, _ = strings.Cut(strings.TrimLeft(begin, " \n"), "\n")
	if t.Columns != nil {
		return "", header
	}

	at, fewest := 0, len(t.flagged())
	for line := range strings.Lines(begin) {
		names := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(separators+`"`, c) })
		has := func(flag string) bool {
			return slices.ContainsFunc(names, func(name string) bool { return sameName(name, flag) })
		}
		if missing := len(slices.DeleteFunc(t.flagged(), has)); missing < fewest && has(t.ID) {
			title = begin[:at]
			header = line
			fewest = missing
		}
		at += len(line)
	}
	return title, header
}

// separator returns the most frequent separator of a line. Where numbers have a
// decimal comma, spreadsheets separate values with semicolons.
func separator(line string) rune {
	line = quotedText.ReplaceAllString(line, "")
	best, most := ',', 0
	for _, c := range separators {
		if n := strings.Count(line, string(c)); n > most {
			best = c
			most = n
		}
	}
	return best
}
