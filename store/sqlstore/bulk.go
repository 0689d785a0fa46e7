package sqlstore

import (
	"database/sql"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sqlsize"
)

// This file builds statements about many rows. PostgreSQL gets the values as arrays.
// So one round trip is enough, and the text is always the same: pgx prepares each new
// text, and keeps it in place of an older one.

// in returns the condition that a column has one of the numbers, and its arguments.
func in[N int | int64](d Dialect, column string, ns []N) (condition string, args []any) {
	if d == PostgreSQL {
		return column + " = ANY (?::pg_catalog.int8[])", []any{"{" + numbers(ns) + "}"}
	}
	return column + " IN (" + numbers(ns) + ")", nil
}

// keyIn is in for the hashes of ordering keys.
func keyIn(d Dialect, keys []any) (condition string, args []any) {
	if d == PostgreSQL {
		return "key_hash = ANY (?::pg_catalog.bytea[])", []any{array(keys)}
	}
	return "key_hash IN (" + marks(len(keys)) + ")", keys
}

// numbers returns a list of SQL literals.
func numbers[N int | int64](ns []N) string {
	var b []byte
	for i, n := range ns {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, int64(n), 10)
	}
	return string(b)
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// array returns an array of PostgreSQL as text, which every driver can send.
func array(values []any) string {
	b := []byte{'{'}
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		switch v := v.(type) {
		case nil:
			b = append(b, "NULL"...)
		case string:
			b = append(append(append(b, '"'), arrayEscaper.Replace(v)...), '"')
		case []byte:
			b = append(hex.AppendEncode(append(b, `"\\x`...), v), '"')
		default:
			b = fmt.Append(b, v)
		}
	}
	return string(append(b, '}'))
}

// execEach executes an UPDATE or an INSERT … SELECT once for each list of arguments.
// The statement comes in two parts, between which a FROM clause may stand. No two
// lists may change the same row.
func (t *transaction) execEach(begin, end string, lists [][]any) error {
	if t.store.dialect != PostgreSQL {
		for _, args := range lists {
			if err := t.exec(clauses(begin, end), args...); err != nil {
				return err
			}
		}
		return nil
	}
	for _, part := range sqlsize.Chunks(lists, len(lists), func(args []any) []any { return args }) {
		from, args, texts := unnest(part.Rows, begin, end)
		if err := t.exec(clauses(texts[0], from, texts[1]), args...); err != nil {
			return err
		}
	}
	return nil
}

// queryEach runs a query once for each list of arguments, and calls row for all rows.
func (t *transaction) queryEach(row func(*sql.Rows) error, text string, lists [][]any) error {
	if t.store.dialect == PostgreSQL && len(lists) > 0 {
		from, args, texts := unnest(lists, text)
		return t.query(row, clauses("SELECT q.*", from, "CROSS JOIN LATERAL (", texts[0], ") q"), args...)
	}
	for _, args := range lists {
		if err := t.query(row, text, args...); err != nil {
			return err
		}
	}
	return nil
}

// unnest makes a table v of lists of arguments, with the columns c1, c2 and so on. It
// returns the FROM clause with its arguments, and the texts with these columns in place
// of their placeholders. Only a number may be nil.
func unnest(lists [][]any, texts ...string) (from string, args []any, changed []string) {
	var arrays, columns []string
	for i, first := range lists[0] {
		kind := "int8"
		switch first.(type) {
		case string:
			kind = "text"
		case []byte:
			kind = "bytea"
		case bool:
			kind = "bool"
		}
		values := make([]any, len(lists))
		for n, list := range lists {
			values[n] = list[i]
		}
		args = append(args, array(values))
		arrays = append(arrays, "pg_catalog.unnest(?::pg_catalog."+kind+"[])")
		columns = append(columns, "c"+strconv.Itoa(i+1))
	}
	n := 0
	for _, text := range texts {
		changed = append(changed, nameOrMark.ReplaceAllStringFunc(text, func(found string) string {
			if found != "?" {
				return found
			}
			n++
			return "v." + columns[n-1]
		}))
	}
	return "FROM ROWS FROM (" + strings.Join(arrays, ", ") + ") AS v (" + strings.Join(columns, ", ") + ")", args, changed
}

// nameOrMark finds placeholders, and quoted names, which may have a ? too.
var nameOrMark = regexp.MustCompile(`"[^"]*"|\?`)
