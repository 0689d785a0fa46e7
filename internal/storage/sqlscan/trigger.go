package sqlscan

import "strings"

// A trigger detects SQLite's CREATE TRIGGER. It is the only statement that
// contains semicolons. It ends with "; END ;".
type trigger struct {
	state triggerState
}

type triggerState uint8

const (
	triggerStart   triggerState = iota // at the beginning, or after EXPLAIN
	triggerCreate                      // after CREATE
	triggerNo                          // it is another statement
	triggerBody                        // after CREATE TRIGGER
	triggerSemi                        // after a semicolon in the body
	triggerSemiEnd                     // after "; END"
)

// token notes the statement's next token.
func (t *trigger) token(k token) {
	w := ""
	if k.kind == wordToken {
		w = strings.ToUpper(k.text)
	}
	switch t.state {
	case triggerStart:
		switch w {
		case "EXPLAIN", "QUERY", "PLAN":
		case "CREATE":
			t.state = triggerCreate
		default:
			t.state = triggerNo
		}
	case triggerCreate:
		switch w {
		case "TEMP", "TEMPORARY":
		case "TRIGGER":
			t.state = triggerBody
		default:
			t.state = triggerNo
		}
	case triggerBody, triggerSemi, triggerSemiEnd:
		if t.state == triggerSemi && w == "END" {
			t.state = triggerSemiEnd
		} else {
			t.state = triggerBody
		}
	}
}

// open reports whether a semicolon is part of the statement at this point.
func (t *trigger) open() bool { return t.state == triggerBody || t.state == triggerSemi }

// semicolon notes a semicolon that is part of the statement.
func (t *trigger) semicolon() { t.state = triggerSemi }
