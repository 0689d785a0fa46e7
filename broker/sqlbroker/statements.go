package sqlbroker

import (
	"strconv"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// statements has the statements with which a source receives and prunes. They
// depend on its configuration. The placeholders follow each field.
type statements struct {
	hasDue string // queue, limit. Returns a row for each message that is due, and locks nothing.
	claim  string // PostgreSQL: queue, limit, token, lease. SQLite: token, lease, queue, limit. Leases messages and returns them.
	lock   string // MariaDB: queue, limit. Locks the messages to lease and returns their smallColumns.
	read   string // MariaDB: positions. Returns whole messages; the list of positions must be added.
	lease  string // MariaDB: token, lease, positions. Leases the locked messages; the list of positions must be added.
	prune  string // queue, negative age, limit. Deletes acknowledged messages.
}

func (b *Broker) statements(c SourceConfig) statements {
	d := b.dialect
	table := b.table

	var index, keyIndex string
	if d == schema.MariaDB {
		index = " FORCE INDEX (`pending`)"  // it has the unacknowledged messages of a queue by position
		keyIndex = " FORCE INDEX (`order`)" // MySQL would read the whole table by position
	}

	// The statements are built from these parts: due finds messages to deliver, setLease leases them,
	// old finds messages to prune, and sizes lists the due messages for fitting.
	due := `
		FROM ` + table + ` q` + index + `
		WHERE q.queue = ?
		AND q.acknowledged_at IS NULL
		AND q.due_at <= ` + sqltext.Now(d)
	if c.ByKey {
		// The message must be the first one of its key. The subquery finds that one
		// with a single step in an index. The database could plan any other form of
		// this condition as a join, and read all messages.
		due += `
		AND (q.key_hash IS NULL OR q.position = (
			SELECT e.position
			FROM ` + table + ` e` + keyIndex + `
			WHERE e.queue = q.queue
			AND e.key_hash = q.key_hash
			AND e.acknowledged_at IS NULL
			ORDER BY e.position
			LIMIT 1
		))`
	}
	due += `
		ORDER BY q.position
		LIMIT ?`

	setLease := `
		SET lease = ` + leaseID(d) + `,
			due_at = ` + sqltext.Later(d) + `,
			deliveries = deliveries + 1`

	oldest := sqltext.Once(d, sqltext.Later(d))
	old := `
		WHERE queue = ?
		AND acknowledged_at < ` + oldest + `
		ORDER BY acknowledged_at
		LIMIT ?`

	sizes := `SELECT q.position AS p, ` + rowSize(d) + ` AS size` + due

	s := statements{hasDue: `SELECT 1` + due}
	switch d {
	case schema.PostgreSQL:
		s.claim = `WITH due AS MATERIALIZED (` + sizes + ` FOR UPDATE OF q SKIP LOCKED)
		UPDATE ` + table + setLease + `
		WHERE position = ANY (ARRAY(` + fitting("due") + `))
		RETURNING ` + columns(d)
		s.prune = `DELETE FROM ` + table + `
		WHERE position IN (SELECT position FROM ` + table + old + ` FOR UPDATE SKIP LOCKED)`
	case schema.MariaDB:
		s.lock = `SELECT ` + smallColumns(d) + due + ` FOR UPDATE SKIP LOCKED`
		s.read = `SELECT ` + columns(d) + ` FROM ` + table + ` WHERE position IN `
		s.lease = `UPDATE ` + table + setLease + `
		WHERE position IN `
		s.prune = `DELETE FROM ` + table + old
	default:
		s.claim = `UPDATE ` + table + setLease + `
		WHERE position IN (` + fitting("("+sizes+")") + `)
		RETURNING ` + columns(d)
		s.prune = `DELETE FROM ` + table + `
		WHERE position IN (SELECT position FROM ` + table + old + `)`
	}
	return s
}

// rowSize returns the expression for the bytes of a message. PostgreSQL and SQLite know the
// size of a payload without reading it.
func rowSize(d schema.Dialect) string {
	if d == schema.SQLite {
		return "length(payload) + length(headers)"
	}
	return "octet_length(payload) + octet_length(headers)"
}

// fitting returns a query for the first positions of a table (p, size), until their messages
// have broker.ReceiveBytes.
func fitting(table string) string {
	return `
		SELECT p
		FROM (SELECT p, sum(size) OVER (ORDER BY p) - size AS earlier FROM ` + table + `) sums
		WHERE earlier < ` + strconv.Itoa(broker.ReceiveBytes)
}

// leaseID returns the expression for a lease ID: a placeholder for the token, "-"
// and the message's position.
func leaseID(d schema.Dialect) string {
	if d == schema.MariaDB {
		return "CONCAT(?, '-', position)"
	}
	return "CAST(? AS text) || '-' || position"
}
