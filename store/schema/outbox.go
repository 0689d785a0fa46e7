package schema

import (
	"fmt"
	"strings"
	"text/template"
)

// The procedures and triggers repeat in SQL what package outbox and text.go do. Installed
// ones stay in users' databases, so a released file never changes.

// OutboxStatements returns the statements that let plain SQL add messages to the outbox, as
// docs/outbox.md describes. Execute them over one connection. They have no semicolon at the end.
//
// They are in no migration: MariaDB and MySQL want the right CREATE ROUTINE, and on SQLite each
// connection of each program has to parse them. PostgreSQL has none, because migrations
// create its functions.
func OutboxStatements(d Dialect, n Names) ([]string, error) {
	if err := n.Validate(d); err != nil || d == PostgreSQL {
		return nil, err
	}
	return render(d, n, "outbox/"+string(d)+".sql", template.FuncMap{
		"lockPrefix": func() string { return fmt.Sprintf("X'%X'", "yekbar outbox\x00"+n.schema()+"\x00") },
		"fields":     strings.Fields,
		"rotate":     rotateSQLite,
		"xor":        xorSQLite,
	})
}

// rotateSQLite rotates a word of 32 bits to the right. The caller drops the bits above the
// word. For 2 bits or more the result is below 2⁶², so that SHA-256's sums stay integers.
func rotateSQLite(word string, bits int) string {
	return fmt.Sprintf("(%[1]s>>%[2]d|(%[1]s<<%[3]d))", word, bits, 32-bits)
}

// xorSQLite is a XOR b XOR c, for which SQLite has no operator.
func xorSQLite(a, b, c string) string {
	const xor = "((%[1]s|%[2]s)-(%[1]s&%[2]s))"
	return fmt.Sprintf(xor, fmt.Sprintf(xor, a, b), c)
}
