package doctor

import (
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

// version checks the version of the tables, and reports whether this release can
// read them.
func (e *examination) version() bool {
	m, ok := yekbar.Find[yekbar.Migrator](e.Store)
	if !ok {
		return true
	}
	have, want, err := m.SchemaVersion(e.ctx)
	oldest := want // another store numbers its versions in its own way
	if e.SQL != nil {
		oldest = schema.MinVersion
	}
	e.tablesVersion = have
	switch {
	case err != nil:
		e.unreadable("schema", err)
	case have == 0 && e.Dialect == schema.MariaDB:
		e.add("schema", Problem, "run yekbar migrate, name the tables with --prefix, or grant the user rights to them", "this user sees none of Yekbar's tables")
	case have == 0 && e.Dialect == schema.SQLite:
		e.add("schema", Problem, "run yekbar migrate, or name the tables with --prefix", "Yekbar's tables are missing")
	case have == 0:
		e.add("schema", Problem, "run yekbar migrate, or name their schema with --schema", "Yekbar's tables are missing")
	case have < oldest:
		e.add("schema", Problem, "run yekbar migrate", "the tables have version %d; this release needs version %d", have, oldest)
	case have < want:
		missing := "no remembered settings, no stored alarm after a restore, and no warnings of workers"
		if have < 6 {
			missing += "; also no versions of entities, no rate limits of effects, and no outbox from SQL"
		}
		if have < 5 {
			missing += "; also no rates and health of workers, no links between messages, no history, progress or stop of replays, and lists of dead messages are slower"
		}
		e.add("schema", Warning, "run yekbar migrate; workers may keep running",
			"the tables have version %d; until they have version %d, there are %s", have, want, missing)
	case have > want:
		e.add("schema", Warning, "use the newer release when all workers have it", "the tables have version %d, which is newer than this release's version %d", have, want)
	default:
		e.ok("schema", "the tables have version %d", have)
	}
	return err == nil && have >= oldest
}

// rights reports whether the user may read and change the tables. If not, it adds
// one finding that grants the rights to all tables. Without it, each later check
// would fail on its own. MariaDB hides tables from a user without rights, so that
// they would seem to be missing.
func (e *examination) rights() bool {
	if e.SQL == nil || e.Dialect == schema.SQLite {
		return true
	}
	for _, table := range schema.StoreTables() {
		if err := e.denied(table); err != nil {
			e.unreadable("rights", err)
			return false
		}
	}
	var lacking []string
	for _, o := range optionalTables {
		if e.tablesVersion < o.since {
			continue
		}
		if err := e.denied(o.table); dbadmin.IsDenied(err) {
			lacking = append(lacking, e.Names.Bare(e.Dialect, o.table)+", so "+o.loss)
		} else if err != nil {
			e.failed("rights", err)
			return true
		}
	}
	if len(lacking) == 0 {
		e.ok("rights", "this user may read and change the tables")
	} else if grant, err := e.Grant(e.ctx); err != nil {
		e.failed("rights", err)
	} else {
		e.add("rights", Warning, grant, "this user lacks rights to %s", strings.Join(lacking, "; and to "))
	}
	return true
}

// optionalTables are the tables that a user needs no rights to in order to handle messages.
var optionalTables = []struct {
	table string
	since int // the version that added it
	loss  string
}{
	{schema.WorkerMinutes, 5, "it can't record or show the rates and health of workers"},
	{schema.MessageLinks, 5, "it can't record or show links between messages"},
	{schema.EntityVersions, 6, "it can't run consumers with Config.Entity"},
	{schema.EffectRates, 6, "it can't share the rate limit of an effect"},
}

// denied returns the server's error if the user may not read and change a table. It also
// returns an error if the server didn't answer.
func (e *examination) denied(table string) error {
	table = e.Names.Table(e.Dialect, table)
	// EXPLAIN needs the same rights as its statement, and changes nothing. Some
	// tables have no column consumer_name; that fails with another error.
	for _, text := range []string{"INSERT INTO " + table + " SELECT * FROM " + table, "UPDATE " + table + " SET consumer_name = ''", "DELETE FROM " + table} {
		rows, err := e.SQL.QueryContext(e.ctx, "EXPLAIN "+text)
		if err == nil {
			err = errors.Join(rows.Close(), rows.Err()) //nolint:sqlclosecheck // a loop
		}
		if dbadmin.IsDenied(err) || err != nil && sqlerror.StateOrNumber(err) == "" {
			return err
		}
	}
	return nil
}

// tables has the store compare its tables with what their version should have.
func (e *examination) tables() {
	c, ok := yekbar.Find[yekbar.Checker](e.Store)
	if !ok {
		return
	}
	err := c.Check(e.ctx)
	switch {
	case err == nil && e.Dialect == schema.MariaDB && !e.seesTriggers():
		e.ok("tables", "columns, keys and rights are right")
		e.skipped("triggers", "run yekbar doctor as a user with the right TRIGGER", "the server may hide from this user a trigger that changes claims")
		return
	case err == nil:
		e.ok("tables", "columns, keys and rights are right; no trigger or rule drops claims")
		return
	case e.ctx.Err() != nil: // says nothing about the tables
		e.failed("tables", err)
		return
	}
	e.damaged = errors.Is(err, yekbar.ErrSchema)
	for _, one := range split(err) {
		text := strings.TrimPrefix(one.Error(), "sqlstore: ")
		for _, class := range []error{yekbar.ErrSchema, yekbar.ErrEnvironment} {
			text = strings.TrimPrefix(text, class.Error()+": ")
		}
		// The store's errors say themselves how to fix the tables.
		e.add("tables", Problem, "do what the line above says; until then workers refuse to start", "%s", text)
	}
}

// joined is the type of errors that errors.Join returns. An error of fmt.Errorf can
// wrap several errors too, but is one sentence.
var joined = reflect.TypeOf(errors.Join(io.EOF))

// split returns the errors that errors.Join has joined.
func split(err error) []error {
	if j, ok := err.(interface{ Unwrap() []error }); ok && reflect.TypeOf(err) == joined {
		var all []error
		for _, one := range j.Unwrap() {
			all = append(all, split(one)...)
		}
		return all
	}
	return []error{err}
}

// indexes are the names of Yekbar's indexes, without the prefix. The store works
// without them, but slowly.
var indexes = map[schema.Dialect][]index{
	schema.PostgreSQL: uniqueNames,
	schema.SQLite:     uniqueNames,
	schema.MariaDB: {
		{schema.HeldMessages, "due"}, {schema.HeldMessages, "order"}, {schema.AuditLog, "consumer"},
		{schema.OutboxMessages, "waiting"}, {schema.OutboxMessages, "held"}, {schema.OutboxMessages, "scheduled"}, {schema.OutboxMessages, "sent"},
	},
}

// indexesOfVersion5 are those that version 5 added to older tables.
var indexesOfVersion5 = map[schema.Dialect][]index{
	schema.PostgreSQL: uniqueNamesOfVersion5,
	schema.SQLite:     uniqueNamesOfVersion5,
	schema.MariaDB:    {{schema.HeldMessages, "dead"}, {schema.AuditLog, "message"}, {schema.AuditLog, "action"}, {schema.AuditLog, "batch"}, {schema.AuditLog, "batches"}},
}

var uniqueNamesOfVersion5 = []index{
	{schema.HeldMessages, "held_messages_dead"}, {schema.AuditLog, "audit_log_message"}, {schema.AuditLog, "audit_log_action"},
	{schema.AuditLog, "audit_log_batch"}, {schema.AuditLog, "audit_log_batches"},
}

// An index is the name of an index and its table.
type index struct{ table, name string }

// uniqueNames are for databases where an index name is unique in the schema, not
// only in the table.
var uniqueNames = []index{
	{schema.HeldMessages, "held_messages_due"}, {schema.HeldMessages, "held_messages_order"}, {schema.AuditLog, "audit_log_consumer"},
	{schema.OutboxMessages, "outbox_messages_waiting"}, {schema.OutboxMessages, "outbox_messages_key"}, {schema.OutboxMessages, "outbox_messages_scheduled"},
	{schema.OutboxMessages, "outbox_messages_dead"}, {schema.OutboxMessages, "outbox_messages_sent"},
}

func (e *examination) indexes() {
	if e.SQL == nil {
		return
	}
	all := indexes[e.Dialect]
	if e.tablesVersion >= 5 {
		all = slices.Concat(all, indexesOfVersion5[e.Dialect])
	}
	var missing []string
	for _, i := range all {
		var n int
		var err error
		switch e.Dialect {
		case schema.PostgreSQL:
			err = e.SQL.QueryRowContext(e.ctx, `SELECT count(*)
				FROM pg_catalog.pg_index x
				JOIN pg_catalog.pg_class i ON i.oid = x.indexrelid
				JOIN pg_catalog.pg_namespace n ON n.oid = i.relnamespace
				WHERE n.nspname = $1 AND i.relname = $2 AND x.indisvalid`,
				e.Names.SchemaName(), i.name).Scan(&n)
		case schema.MariaDB:
			err = e.SQL.QueryRowContext(e.ctx, `SELECT COUNT(*) FROM information_schema.STATISTICS
				WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = ? AND INDEX_NAME = ?`,
				e.Names.Bare(e.Dialect, i.table), i.name).Scan(&n)
		case schema.SQLite:
			err = e.SQL.QueryRowContext(e.ctx, "SELECT COUNT(*) FROM sqlite_schema WHERE type = 'index' AND name = ?", e.Names.Bare(e.Dialect, i.name)).Scan(&n)
		}
		if err != nil {
			e.failed("indexes", err)
			return
		}
		if n == 0 {
			missing = append(missing, i.name)
		}
	}
	if len(missing) > 0 {
		e.add("indexes", Warning, "create them with the SQL that yekbar migrate --print prints", "missing or invalid: %s", strings.Join(missing, ", "))
		return
	}
	e.ok("indexes", "none is missing")
}
