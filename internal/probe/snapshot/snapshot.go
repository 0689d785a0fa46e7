// Package snapshot reads the rows of queries as lines of text, and compares two such
// readings. The package yekbartest and the command yekbar verify judge a consumer by it.
package snapshot

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Read returns a line for each row of the queries, such as `sku=tea units=9`, sorted. If
// there are several queries, each line begins with the number of its query.
func Read(ctx context.Context, db *sql.DB, queries []string) ([]string, error) {
	var all []string
	for i, query := range queries {
		lines, err := read(ctx, db, query)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", query, err)
		}
		for _, line := range lines {
			if len(queries) > 1 {
				line = fmt.Sprintf("query %d: %s", i+1, line)
			}
			all = append(all, line)
		}
	}
	slices.Sort(all)
	return all, nil
}

func read(ctx context.Context, db *sql.DB, query string) (lines []string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		fields := make([]string, len(names))
		for i, v := range values {
			fields[i] = names[i] + "=" + format(v)
		}
		lines = append(lines, strings.Join(fields, " "))
	}
	return lines, rows.Err()
}

// format quotes a value if it could be mistaken for another one.
func format(v sql.NullString) string {
	if !v.Valid {
		return "NULL"
	}
	quoted := strconv.Quote(v.String)
	if v.String == "" || v.String == "NULL" || strings.ContainsAny(quoted, ` \`) {
		return quoted
	}
	return v.String
}

// A Difference has the lines that only one of two readings has.
type Difference struct {
	Expected []string `json:"expected,omitempty"`
	Found    []string `json:"found,omitempty"`
}

// Compare ignores the order of the lines. A line that is there twice counts twice.
func Compare(expected, found []string) Difference {
	return Difference{without(expected, found), without(found, expected)}
}

func without(lines, others []string) (rest []string) {
	count := map[string]int{}
	for _, line := range others {
		count[line]++
	}
	for _, line := range lines {
		count[line]--
		if count[line] < 0 {
			rest = append(rest, line)
		}
	}
	return rest
}

// Empty reports whether the readings are the same.
func (d Difference) Empty() bool { return len(d.Expected)+len(d.Found) == 0 }

// String returns up to ten lines of each side, for people.
func (d Difference) String() string {
	if d.Empty() {
		return ""
	}
	return side("expected:  ", d.Expected) + side("found:     ", d.Found)
}

func side(label string, lines []string) string {
	const most = 10
	switch {
	case len(lines) == 0:
		lines = []string{"(no further row)"}
	case len(lines) > most:
		lines = append(lines[:most:most], fmt.Sprintf("(and %d more)", len(lines)-most))
	}
	return label + strings.Join(lines, "\n"+strings.Repeat(" ", len(label))) + "\n"
}
