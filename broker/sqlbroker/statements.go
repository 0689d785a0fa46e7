package sqlbroker

// statements has the statements with which a source receives and prunes. They
// depend on its configuration. The placeholders follow each field.
type statements struct {
	hasDue string // queue, limit. Returns a row for each message that is due, and locks nothing.
	claim  string // PostgreSQL: queue, limit, token, lease. SQLite: token, lease, queue, limit. Leases messages and returns them.
	lock   string // MariaDB: queue, limit. Locks the messages to lease and returns them.
	lease  string // MariaDB: token, lease, positions. Leases the locked messages; the list of positions must be added.
	prune  string // queue, negative age, limit. Deletes acknowledged messages.
}

func (b *Broker) statements(c SourceConfig) statements {
	d, table := b.dialect, b.table
	index, keyIndex := "", ""
	if d == mariadb {
		index = " FORCE INDEX (`pending`)"  // it has the unacknowledged messages of a queue by position
		keyIndex = " FORCE INDEX (`order`)" // MySQL would read the whole table by position
	}
	due := `
		FROM ` + table + ` q` + index + `
		WHERE q.queue = ?
		AND q.acknowledged_at IS NULL
		AND q.due_at <= ` + d.now()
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
		SET lease = ` + d.leaseID("position") + `,
			due_at = ` + d.nowPlus() + `,
			deliveries = deliveries + 1`
	old := `
		WHERE queue = ?
		AND acknowledged_at < ` + d.nowPlus() + `
		ORDER BY acknowledged_at
		LIMIT ?`

	s := statements{hasDue: `SELECT 1` + due}
	switch d {
	case postgresql:
		s.claim = `WITH c (p) AS MATERIALIZED (SELECT q.position` + due + ` FOR UPDATE OF q SKIP LOCKED)
		UPDATE ` + table + setLease + `
		FROM c
		WHERE position = c.p
		RETURNING ` + d.columns()
		s.prune = `DELETE FROM ` + table + `
		WHERE position IN (SELECT position FROM ` + table + old + ` FOR UPDATE SKIP LOCKED)`
	case mariadb:
		s.lock = `SELECT ` + d.columns() + due + ` FOR UPDATE SKIP LOCKED`
		s.lease = `UPDATE ` + table + setLease + `
		WHERE position IN `
		s.prune = `DELETE FROM ` + table + old
	default:
		s.claim = `UPDATE ` + table + setLease + `
		WHERE position IN (SELECT q.position` + due + `)
		RETURNING ` + d.columns()
		s.prune = `DELETE FROM ` + table + `
		WHERE position IN (SELECT position FROM ` + table + old + `)`
	}
	return s
}
