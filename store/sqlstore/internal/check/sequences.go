package check

import (
	"database/sql"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// An identity is a column of PostgreSQL that a sequence fills. Its names are quoted, except table.
type identity struct {
	table, column, sequence string
	readable                bool // this role may read the sequence
}

// sequences finds identity columns whose next number is not above all their rows. That happens
// after a copy by logical replication, which copies the rows but not the state of the sequences.
// A new message would then get a position before older ones, and overtake them.
//
// MariaDB, MySQL and SQLite find the next number from the rows themselves.
func (c *Checker) sequences() error {
	all, err := c.identities()
	if err != nil {
		return err
	}

	for _, i := range all {
		isBehind := c.readSequence
		if !i.readable {
			isBehind = c.trySequence
		}

		behind, err := isBehind(i)
		if err != nil {
			return c.failed("sequence "+i.sequence, err)
		}
		if behind {
			c.problem(yekbar.ErrEnvironment, "%s", tablerepair.Repair(c.sql.Names, schema.PostgreSQL, i.table, true))
		}
	}
	return nil
}

// identities lists the identity columns of those of Yekbar's tables that this role may read.
func (c *Checker) identities() (all []identity, err error) {
	quote := func(name string) string { return schema.Quote(schema.PostgreSQL, name) }

	// The CASE is needed because has_sequence_privilege fails for a table, and
	// PostgreSQL evaluates expressions in any order.
	err = c.find("identity columns", func(rows *sql.Rows) error {
		var (
			i                            identity
			column, schemaName, sequence string
		)
		err := rows.Scan(&i.table, &column, &schemaName, &sequence, &i.readable)
		i.column = quote(column)
		i.sequence = quote(schemaName) + "." + quote(sequence)
		all = append(all, i)
		return err
	}, `SELECT c.relname, a.attname, sn.nspname, s.relname,
  CASE WHEN s.relkind = 'S' THEN pg_catalog.has_sequence_privilege(s.oid, 'SELECT') END
`+query.FromSchema+`
JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attidentity <> ''
JOIN pg_catalog.pg_depend d ON d.refobjid = c.oid AND d.refobjsubid = a.attnum AND d.deptype = 'i'
JOIN pg_catalog.pg_class s ON s.oid = d.objid AND s.relkind = 'S'
JOIN pg_catalog.pg_namespace sn ON sn.oid = s.relnamespace
WHERE c.relname IN (`+query.Quoted(schema.Tables())+`)
  AND pg_catalog.has_table_privilege(c.oid, 'SELECT')
ORDER BY c.relname`, c.sql.Names.SchemaName())
	return all, err
}

// highest is SQL for the highest number in an identity column. It is NULL if the table is empty.
//
// Rows that are inserted at the same time do no harm. A statement sees only rows that have taken
// their numbers before it began, and it asks the sequence after that.
func (c *Checker) highest(i identity) string {
	return "(SELECT max(" + i.column + ") FROM " + c.sql.Table(i.table) + ")"
}

// readSequence reports whether a sequence that this role may read is behind its rows.
func (c *Checker) readSequence(i identity) (behind bool, err error) {
	taken, err := c.list(query.Clauses(
		"SELECT ''",
		"FROM "+i.sequence,
		"WHERE last_value + is_called::pg_catalog.int4 <= "+c.highest(i),
	))
	return len(taken) > 0, err
}

// trySequence is readSequence for the usual role, which has rights only to the tables. An INSERT
// needs no right to the sequence. So trySequence inserts a row, looks at its number, and rolls
// back. That uses up one number, as every rollback does.
//
// If the server refuses the row, nothing is known, and that is no error. For example, the role may
// only read this table, or a migration has locked it.
func (c *Checker) trySequence(i identity) (behind bool, err error) {
	row, ok := trialRows[i.table]
	if !ok { // somebody has added this identity column
		return false, nil
	}

	tx, err := c.conn.BeginTx(c.ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()

	// The second limit ends the transaction if this process vanishes.
	_, err = tx.ExecContext(c.ctx, `SELECT pg_catalog.set_config('lock_timeout', '1s', true),
  pg_catalog.set_config('idle_in_transaction_session_timeout', '30s', true)`)
	if err == nil {
		// An empty table needs no trial. Otherwise the INSERT returns no row if its number is taken.
		err = tx.QueryRowContext(c.ctx, `WITH old AS (SELECT `+c.highest(i)+` AS highest),
trial AS (
  INSERT INTO `+c.sql.Table(i.table)+` (`+row.columns+`)
  SELECT `+row.values+` FROM old WHERE highest IS NOT NULL
  ON CONFLICT (`+i.column+`) DO NOTHING
  RETURNING `+i.column+` AS number
)
SELECT highest IS NOT NULL AND COALESCE(number <= highest, true)
FROM old
LEFT JOIN trial ON true`).Scan(&behind)
	}

	if _, refused := sqlerror.State(err); refused {
		return false, nil
	}
	return behind, err
}

// trialRows has the smallest valid row of each table with an identity column. A held message needs
// an ID that no other check uses at the same time.
var trialRows = map[string]struct{ columns, values string }{
	schema.AuditLog: {
		"actor, reason, action, consumer_name, message_id",
		"'', '', '', '', ''",
	},
	schema.HeldMessages: {
		"consumer_name, message_id, state, reason, attempts, errors, topic, ordering_key, " + eventColumns,
		"'', pg_catalog.pg_backend_pid()::pg_catalog.text, 'dead', '', 0, '[]', '', '', " + noEvent,
	},
	schema.MessageLinks: {
		"id_hash, kind, name, message_id, cause_consumer, cause_id",
		"'', '', '', '', '', ''",
	},
	schema.OutboxMessages: {
		"lane, state, topic, ordering_key, " + eventColumns,
		"0, 'sent', '', '', " + noEvent,
	},
	schema.QueueMessages: {
		"queue, ordering_key, payload, " + eventColumns,
		"'', '', '', " + noEvent,
	},
}

const (
	eventColumns = "event_id, event_source, event_type, event_subject, headers"
	noEvent      = "'', '', '', '', '[]'"
)
