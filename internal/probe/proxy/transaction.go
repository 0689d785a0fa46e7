package proxy

import (
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A transaction follows the SQL of one connection, to find the messages that commit.
type transaction struct {
	dialect    schema.Dialect
	begun      bool     // by BEGIN
	manual     bool     // MySQL: autocommit is off
	statements []string // not committed yet
}

var setAutocommit = regexp.MustCompile(`(?is)^set\b.*\bautocommit\s*=\s*'?(?:(0|off|false)|\w)`)

// execute returns the statements that a COMMIT in the text commits.
func (t *transaction) execute(text string) (committed []string) {
	for _, s := range sqlscan.Statements(t.dialect, text) {
		mysql := t.dialect == schema.MariaDB
		switch set := setAutocommit.FindStringSubmatch(s.Text); {
		case set != nil:
			t.manual = set[1] != ""
		case mysql && strings.HasPrefix(s.What(), "BEGIN NOT ATOMIC"): // a block of statements, and its first one
			t.begun = t.begun || s.What() == "BEGIN NOT ATOMIC START"
			t.statements = append(t.statements, s.Text)
		case mysql && strings.HasPrefix(s.What(), "END"):
		case s.Kind == sqlscan.Begin:
			t.begun = true
			t.statements = append(t.statements, s.Text)
		case s.Kind == sqlscan.Commit:
			committed = append(committed, t.statements...)
			t.begun = false
			t.statements = nil
		case s.Kind == sqlscan.Rollback:
			t.begun = false
			t.statements = nil
		default:
			t.statements = append(t.statements, s.Text)
		}
	}
	return committed
}

// autocommit returns the statements that the server commits by itself at the end of a
// request, because no transaction is open.
func (t *transaction) autocommit() (committed []string) {
	if !t.begun && !t.manual {
		committed = t.statements
		t.statements = nil
	}
	return committed
}
