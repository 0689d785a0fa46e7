package query

import (
	"database/sql"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// unionOf is how many queries one statement unites at most. SQLite allows 500.
const unionOf = 250

// Union is like QueryEach, but every database answers many lists with one statement. The query
// must not end with ORDER BY or LIMIT.
func (d Dialect) Union(run Func, row func(*sql.Rows) error, text string, lists [][]any) error {
	for some := range slices.Chunk(lists, unionOf) {
		united, args := d.unite(text, some)
		if err := run(row, united, args...); err != nil {
			return err
		}
	}
	return nil
}

func (d Dialect) unite(text string, lists [][]any) (united string, args []any) {
	if d.Kind != schema.PostgreSQL || len(lists) == 1 {
		return text + strings.Repeat("\nUNION ALL\n"+text, len(lists)-1), slices.Concat(lists...)
	}

	// OFFSET keeps the planner from reading a whole table for a join.
	from, args, texts := unnest(lists, text)
	return Clauses("SELECT q.*", from, "CROSS JOIN LATERAL (", texts[0], "OFFSET 0) q"), args
}
