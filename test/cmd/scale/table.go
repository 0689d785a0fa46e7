package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// A row has the results of a trial.
type row struct {
	name    string
	columns []string
	cells   map[string]string
	notes   string // printed below the table
	err     error
}

func (r *row) add(column string, value any) {
	text := fmt.Sprint(value)
	if n, ok := value.(float64); ok {
		text = strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0")
	}
	if r.cells == nil {
		r.cells = map[string]string{}
	}
	r.columns = append(r.columns, column)
	r.cells[column] = text
}

// printTable writes Markdown. A cell is empty if its row lacks the figure.
func printTable(out io.Writer, c benchCase, rows []row) error {
	var columns []string
	for _, r := range rows {
		for _, column := range r.columns {
			if !slices.Contains(columns, column) {
				columns = append(columns, column)
			}
		}
	}

	var table, notes strings.Builder
	fmt.Fprintf(&table, "| | %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("--:|", len(columns)))
	for _, r := range rows {
		cells := []string{r.name}
		if r.err != nil {
			cells[0] += " (FAILED)"
		}
		for _, column := range columns {
			cells = append(cells, r.cells[column])
		}
		fmt.Fprintf(&table, "| %s |\n", strings.Join(cells, " | "))
		notes.WriteString(r.notes)
	}

	_, err := fmt.Fprintf(out, "## %s: %s\n\n%s\n%s", c.name, c.about, &table, &notes)
	return err
}
