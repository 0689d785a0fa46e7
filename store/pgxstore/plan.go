package pgxstore

import (
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A plan is what the store knows about a queued statement from its text.
type plan struct {
	sql      string // the text to send
	checked  bool   // the server checks MinRows, which is the last argument
	harmless bool   // it can't end the transaction

	name      string                                      // of the prepared statement; "": it is not kept
	described atomic.Pointer[pgconn.StatementDescription] // in query modes that prepare nothing
}

// maxPlans is how many plans a store keeps. Each connection keeps as many
// prepared statements. Without a limit, a program that generates its texts would
// fill the server's memory.
const maxPlans = 500

type planKey struct {
	sql   string
	check bool
}

// plan returns the plan of a statement. With check, the server checks how many
// rows the statement changes, if it can.
func (s *backend) plan(sql string, check bool) (*plan, error) {
	key := planKey{sql, check}
	if p, ok := s.plans.Load(key); ok {
		return p.(*plan), nil
	}
	p, err := newPlan(sql, check)
	if err == nil && s.planCount.Add(1) <= maxPlans {
		p.name = nameOf(p.sql)
		s.plans.Store(key, p)
	}
	return p, err
}

// minRowsMark begins a text that the server fails to convert to a number when a
// statement changed too few rows. The server's error quotes the text, in any
// language.
const minRowsMark = "yekbar changed rows: "

func newPlan(sql string, check bool) (*plan, error) {
	if b, ok := sqlscan.Boundary(schema.PostgreSQL, sql); ok {
		return nil, &yekbar.BoundaryError{What: b.What()}
	}
	ss := sqlscan.Statements(schema.PostgreSQL, sql)
	if len(ss) != 1 {
		return nil, fmt.Errorf("its SQL has %d statements instead of one: %.60q", len(ss), sql)
	}
	p, st := &plan{sql: sql, harmless: sqlscan.Harmless(sql)}, ss[0]
	switch {
	case !check, len(st.Words) == 0, st.Unterminated:
		return p, nil
	case st.Words[0] != "INSERT" && st.Words[0] != "UPDATE" && st.Words[0] != "DELETE":
		return p, nil
	}
	returning := ""
	if !st.Returning {
		returning = "\nRETURNING 1"
	}
	// The line breaks end a comment that may stand at the end of the statement.
	p.sql = "WITH yekbar_changed AS (\n" + st.Text + returning +
		"\n) SELECT CASE WHEN count(*) >= $" + strconv.Itoa(st.Params+1) + "::bigint THEN 1 ELSE ('" + minRowsMark + "' || count(*))::int END FROM yekbar_changed"
	p.checked = true
	return p, nil
}
