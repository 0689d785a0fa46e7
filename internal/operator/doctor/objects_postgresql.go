package doctor

import "slices"

// objectsPostgreSQL needs no check of views and keys: the server creates none that lacks something.
func (e *examination) objectsPostgreSQL() {
	e.triggersPostgreSQL()
	e.sequences()
	for _, row := range e.list(checkObjects, `SELECT c.relkind::text, format('%I.%I', n.nspname, c.relname)
		FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind = 'm' AND NOT c.relispopulated
			OR c.relkind = 'p' AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhparent = c.oid)
		ORDER BY 2`) {
		if row[0] == "m" {
			e.add(checkObjects, Warning, "REFRESH MATERIALIZED VIEW "+row[1], "the materialized view %s is not filled, so it can't be read", row[1])
		} else {
			e.add(checkObjects, Warning, "restore or create its partitions", "table %s has no partition, so it takes no rows", row[1])
		}
	}
}

// triggersPostgreSQL accepts a name in any schema, because it doesn't know the service's search path.
func (e *examination) triggersPostgreSQL() {
	functions := e.list(checkObjects, `SELECT p.proname, min(n.nspname::text), p.prosrc
		FROM pg_catalog.pg_proc p
		JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
		JOIN pg_catalog.pg_language l ON l.oid = p.prolang AND l.lanname = 'plpgsql'
		WHERE p.oid IN (SELECT tgfoid FROM pg_catalog.pg_trigger WHERE tgenabled <> 'D')
			-- Not those of extensions.
			AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')
		GROUP BY 1, 3 ORDER BY 1`)
	if len(functions) == 0 {
		return
	}
	tables := e.names("SELECT DISTINCT relname FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p', 'v', 'f')")
	routines := e.names(`SELECT proname::text FROM pg_catalog.pg_proc
		UNION SELECT typname::text FROM pg_catalog.pg_type WHERE typrelid = 0
		UNION SELECT word FROM pg_catalog.pg_get_keywords() UNION SELECT 'query'`)
	for _, f := range functions {
		r := referencesIn(e.Dialect, f[1], f[2])
		for _, name := range missing(r.tables, tables) {
			e.lacks(Warning, restoreIt, "trigger function "+f[0], "table", name)
		}
		for _, name := range missing(slices.Concat(r.procedures, r.functions), routines) {
			e.lacks(Warning, restoreIt+" or its extension", "trigger function "+f[0], "routine", name)
		}
	}
}

// maxSequences bounds the queries of one examination.
const maxSequences = 200

// sequences finds primary keys whose sequence is behind the rows, as after logical replication.
// The store checks Yekbar's own. Each query reads one entry of an index.
func (e *examination) sequences() {
	all := e.list(checkObjects, `SELECT format('%I.%I', n.nspname, t.relname), quote_ident(a.attname),
			format('%I.%I', n.nspname, s.relname), quote_literal(format('%I.%I', n.nspname, s.relname))
		FROM pg_catalog.pg_sequence q
		JOIN pg_catalog.pg_class s ON s.oid = q.seqrelid
		JOIN pg_catalog.pg_depend d ON d.classid = s.tableoid AND d.objid = s.oid AND d.refclassid = s.tableoid AND d.deptype IN ('a', 'i')
		JOIN pg_catalog.pg_class t ON t.oid = d.refobjid AND t.relkind = 'r' AND t.relpersistence = 'p' AND NOT t.relrowsecurity
		JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace AND n.nspname <> $1
		JOIN pg_catalog.pg_attribute a ON a.attrelid = t.oid AND a.attnum = d.refobjsubid AND a.atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)
		JOIN pg_catalog.pg_constraint k ON k.conrelid = t.oid AND k.contype = 'p' AND k.conkey = ARRAY[a.attnum]
		WHERE q.seqincrement = 1 AND NOT q.seqcycle
			AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(t.oid, 'SELECT') AND has_table_privilege(s.oid, 'SELECT')
			-- Rows of a subscription get their numbers elsewhere, and a locked table would hold the check up.
			AND t.oid NOT IN (SELECT srrelid FROM pg_catalog.pg_subscription_rel)
			AND t.oid NOT IN (SELECT relation FROM pg_catalog.pg_locks WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock')
		ORDER BY 1`, e.Names.SchemaName())
	if len(all) > maxSequences {
		e.skipped(checkObjects, "", "only %d of %d sequences were compared with their tables", maxSequences, len(all))
		all = all[:maxSequences]
	}
	for _, row := range all {
		table, column, sequence, literal := row[0], row[1], row[2], row[3]
		// Only a number that comes soon counts: some tables keep special rows far above the others.
		var taken bool
		if !e.ask(checkObjects, []any{&taken}, "SELECT coalesce((SELECT min(t."+column+") FROM ONLY "+table+" t WHERE t."+column+" >= s.last_value + s.is_called::int)"+
			" - s.last_value < 1000, false) FROM "+sequence+" s") {
			return
		}
		if taken {
			e.add(checkObjects, Warning, "SELECT setval("+literal+", (SELECT max("+column+") FROM "+table+"))",
				"the sequence of table %s is behind its rows, so a new row can get a key that is taken", table)
		}
	}
}
