package query

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file builds statements about many rows. PostgreSQL gets the values as arrays.
// So one round trip is enough, and the text is always the same: pgx prepares each new
// text, and keeps it in place of an older one.

// ReadAtOnce is how many positions the text of one statement has at most.
const ReadAtOnce = 1000

// In returns the condition that a column has one of the numbers, and its arguments.
func (d Dialect) In(column string, ns []int64) (condition string, args []any) {
	if d.Kind == schema.PostgreSQL {
		return column + " = ANY (?::pg_catalog.int8[])", []any{"{" + Numbers(ns) + "}"}
	}
	return column + " IN (" + Numbers(ns) + ")", nil
}

// KeyIn is In for the hashes of ordering keys.
func (d Dialect) KeyIn(keys []any) (condition string, args []any) {
	if d.Kind == schema.PostgreSQL {
		return "key_hash = ANY (?::pg_catalog.bytea[])", []any{Array(keys)}
	}
	return "key_hash IN (" + sqltext.Marks(len(keys)) + ")", keys
}

// Among is the condition that message_id is one of ids, and the condition's
// arguments. PostgreSQL and SQLite get one argument for all IDs, so that the text
// of the statement is always the same.
func (d Dialect) Among(ids []string) (condition string, args []any) {
	if d.Kind == schema.MariaDB {
		hex := make([]string, len(ids))
		for i, id := range ids {
			hex[i] = HexText(id)
		}
		return "message_id IN (" + strings.Join(hex, ", ") + ")", nil
	}
	list, err := json.Marshal(ids)
	if err != nil {
		panic(err) // strings can always be encoded
	}
	if d.Kind == schema.PostgreSQL {
		// With old statistics, the planner could decide to read all messages of
		// the consumer. The lowest and the highest ID limit what it reads.
		return `message_id >= ? AND message_id <= ? AND message_id = ANY (ARRAY(
  SELECT j.id
  FROM pg_catalog.json_array_elements_text(?::pg_catalog.text::pg_catalog.json) AS j(id)
))`, []any{slices.Min(ids), slices.Max(ids), string(list)}
	}
	return "message_id IN (SELECT value FROM json_each(?))", []any{string(list)}
}

// ByPosition returns an expression that is values[i] where h.position is positions[i].
func (d Dialect) ByPosition(positions, values []int64) (expression string, args []any) {
	if d.Kind == schema.PostgreSQL {
		return "(?::pg_catalog.int8[])[pg_catalog.array_position(?::pg_catalog.int8[], h.position)]", []any{"{" + Numbers(values) + "}", "{" + Numbers(positions) + "}"}
	}
	var cases strings.Builder
	for i, p := range positions {
		fmt.Fprintf(&cases, " WHEN %d THEN %d", p, values[i])
	}
	return "CASE h.position" + cases.String() + " END", nil
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// Array returns an array of PostgreSQL as text, which every driver can send.
func Array(values []any) string {
	b := []byte{'{'}
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if text, ok := v.(*string); ok && text != nil {
			v = *text
		}

		switch v := v.(type) {
		case nil, *string:
			b = append(b, "NULL"...)
		case string:
			b = append(append(append(b, '"'), arrayEscaper.Replace(v)...), '"')
		case []byte:
			b = appendBytes(b, v)
		default:
			b = fmt.Append(b, v)
		}
	}
	return string(append(b, '}'))
}

// appendBytes appends an element of an array. A nil value is NULL.
func appendBytes(array, value []byte) []byte {
	if value == nil {
		return append(array, "NULL"...)
	}
	array = append(array, `"\\x`...)
	array = hex.AppendEncode(array, value)
	return append(array, '"')
}

// ExecEach executes an UPDATE or an INSERT … SELECT once for each list of arguments.
// The statement comes in two parts, between which a FROM clause may stand. No two
// lists may change the same row.
func (d Dialect) ExecEach(t Tx, begin, end string, lists [][]any) error {
	if d.Kind != schema.PostgreSQL {
		for _, args := range lists {
			if err := t.Exec(Clauses(begin, end), args...); err != nil {
				return err
			}
		}
		return nil
	}
	for _, part := range sqlsize.Chunks(lists, len(lists), func(args []any) []any { return args }) {
		from, args, texts := unnest(part.Rows, begin, end)
		if err := t.Exec(Clauses(texts[0], from, texts[1]), args...); err != nil {
			return err
		}
	}
	return nil
}

// QueryEach runs a query once for each list of arguments, and calls row for all rows.
func (d Dialect) QueryEach(t Tx, row func(*sql.Rows) error, text string, lists [][]any) error {
	if d.Kind == schema.PostgreSQL && len(lists) > 0 {
		from, args, texts := unnest(lists, text)
		return t.Query(row, Clauses("SELECT q.*", from, "CROSS JOIN LATERAL (", texts[0], ") q"), args...)
	}
	for _, args := range lists {
		if err := t.Query(row, text, args...); err != nil {
			return err
		}
	}
	return nil
}

// unnest makes a table v of lists of arguments, with the columns c1, c2 and so on. It
// returns the FROM clause with its arguments, and the texts with these columns in place
// of their placeholders. A plain nil counts as a missing number.
func unnest(lists [][]any, texts ...string) (from string, args []any, changed []string) {
	var arrays, columns []string
	for i, first := range lists[0] {
		kind := "int8"
		switch first.(type) {
		case string, *string:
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
		args = append(args, Array(values))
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
