package query

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
)

// Args are the arguments of a statement, by name: see Named.
type Args map[string]any

// Named lets a long statement name its arguments, so that their order can't be wrong. It
// returns the statement with placeholders, and the arguments in their order. It replaces
// each {name} by
//
//   - a list of placeholders, if the value is a []any;
//   - a piece of SQL, if the value is a result of Part;
//   - one placeholder otherwise.
//
// A name may occur several times. An unknown one stays, so the database refuses the statement.
// The statement must have no ? of its own.
func Named(statement string, values Args) (text string, args []any) {
	var b strings.Builder
	b.Grow(len(statement))
	for {
		at := strings.IndexAny(statement, `{"`)
		if at < 0 {
			b.WriteString(statement)
			return b.String(), args
		}
		end := `}`
		if statement[at] == '"' { // a quoted name may have braces too
			end = `"`
		}
		name, rest, _ := strings.Cut(statement[at+1:], end)
		if value, known := values[name]; known && end == `}` {
			p := partOf(value)
			b.WriteString(statement[:at])
			b.WriteString(p.text)
			args = append(args, p.args...)
		} else {
			b.WriteString(statement[:len(statement)-len(rest)])
		}
		statement = rest
	}
}

// Part makes a value for Args from a piece of SQL and the arguments of its placeholders,
// as in Part(d.Among(ids)).
func Part(text string, args []any) any { return part{text, args} }

type part struct {
	text string
	args []any
}

func partOf(value any) part {
	switch v := value.(type) {
	case part:
		return v
	case []any:
		return part{sqltext.Marks(len(v)), v}
	}
	return part{"?", []any{value}}
}
