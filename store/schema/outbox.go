package schema

import "embed"

// The procedures and triggers repeat in SQL what the packages outbox and sqlvalue do. Installed
// ones stay in users' databases, so a released file never changes.
//
// SQLite has no operators to rotate and for XOR. In its SHA-256, (x>>n|(x<<32-n)) rotates x to
// the right, and (a|b)-(a&b) is a XOR b. Each term is below 2⁶², so the sums stay integers.

//go:embed outbox
var outboxFiles embed.FS

// OutboxStatements returns the statements that let plain SQL add messages to the outbox, as
// docs/send/from-sql.md describes. Execute them over one connection. They have no semicolon at the end.
// The headers of such a message may be published in another order.
//
// They are in no migration: MariaDB and MySQL want the right CREATE ROUTINE, and on SQLite each
// connection of each program has to parse them. PostgreSQL has none, because migrations
// create its functions.
func OutboxStatements(d Dialect, n Names) ([]string, error) {
	if err := n.Validate(d); err != nil || d == PostgreSQL {
		return nil, err
	}
	return render(d, n, outboxFiles, "outbox/"+string(d)+".sql")
}
