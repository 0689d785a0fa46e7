package sqlscan

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// objectsQuery returns the query for the rows of objectsOf. It has no parameters, so it is one round
// trip with most drivers. It needs no right beyond those of the handler's own statements.
func objectsQuery(d schema.Dialect, names []objectName) string {
	// The same names give the same text, which drivers keep prepared.
	names = slices.SortedFunc(slices.Values(names), func(a, b objectName) int { return strings.Compare(a.name, b.name) })

	switch d {
	case schema.PostgreSQL:
		return strings.ReplaceAll(objectsOfPostgreSQL, "{names}", literals(names, escapedString))
	case schema.SQLite:
		return strings.ReplaceAll(objectsOfSQLite, "{names}", literals(names, hexString))
	}

	var queries []string
	tables := map[string][]objectName{} // by schema
	for _, name := range names {
		if name.isRoutine {
			queries = append(queries, inSchema(routineOfMariaDB, name.schema, []objectName{name}))
		} else {
			tables[name.schema] = append(tables[name.schema], name)
		}
	}
	for _, schemaName := range slices.Sorted(maps.Keys(tables)) {
		queries = append(queries, inSchema(tablesOfMariaDB, schemaName, tables[schemaName]))
	}
	return strings.Join(queries, "\nUNION ALL\n")
}

// inSchema fills in a query for MariaDB. The schema "" is the connection's.
func inSchema(query, schemaName string, names []objectName) string {
	// MariaDB lists the files of one database for the first condition, and of all for the second.
	condition := "$1 = DATABASE()"
	if schemaName != "" {
		condition = "HEX(LOWER($1)) = " + hexString(schemaName)
	}

	query = schemaCondition.ReplaceAllString(query, condition)
	return strings.NewReplacer("{schema}", "X"+hexString(schemaName), "{names}", literals(names, hexString)).Replace(query)
}

var schemaCondition = regexp.MustCompile(`\{in (\w+)\}`)

// literals returns a list of strings in SQL. Both of its forms mean the same in every session.
func literals(names []objectName, form func(string) string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = form(name.name)
	}
	return strings.Join(all, ", ")
}

func escapedString(s string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(s) + "'"
}

func hexString(s string) string { return fmt.Sprintf("'%X'", s) }

// objectsOfPostgreSQL reads the catalog by its indexes, so other tables and functions cost no time.
// OFFSET 0 keeps the planner from turning a look into a scan. The arrays hide the number of rows from
// it, because for a high estimate it would compile the query to machine code, which takes far longer.
//
// A view's query is put together from its dependencies, because pg_get_viewdef would lock its tables.
// Objects below the OID 16384 are built in. Yekbar's own functions count only as writes, because
// their reads and locks are not the handler's.
const objectsOfPostgreSQL = `WITH RECURSIVE named AS (
  SELECT oid, relname::text AS name, relkind, relrowsecurity
  FROM pg_class
  WHERE oid = ANY (ARRAY(
    SELECT oid FROM pg_class
    WHERE relname = ANY (ARRAY[{names}]::name[]) AND relkind IN ('r', 'p', 'v', 'm', 'f') AND relpersistence <> 't'))
), heirs (name, oid) AS (
  SELECT name, oid FROM named
  UNION
  SELECT name, unnest(ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = heirs.oid)) FROM heirs
), family (name, oid) AS (
  SELECT unnest(names), unnest(oids) FROM (SELECT array_agg(name), array_agg(oid) FROM heirs) h (names, oids)
), events (event, bits, rule) AS (
  VALUES ('insert', 4, '3'), ('delete', 8 + 32, '4'), ('update', 16, '2')
)
SELECT 'table', '', name, oid::text, '' FROM named WHERE relkind <> 'v'
UNION ALL
SELECT 'temporary', '', relname::text, '', '' FROM pg_class
WHERE relname = ANY (ARRAY[{names}]::name[]) AND relnamespace = pg_my_temp_schema() AND relkind = 'r'
UNION ALL
SELECT 'key', '', n.name, n.oid::text, (
  SELECT string_agg(attname::text, ',') FROM pg_attribute
  WHERE attrelid = n.oid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]))
FROM named n, LATERAL (
  SELECT indkey, indnkeyatts FROM pg_index
  WHERE indrelid = n.oid AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL OFFSET 0) i
UNION ALL
SELECT 'parent', '', n.name, (SELECT relname::text FROM pg_class WHERE oid = i.inhparent), ''
FROM named n, LATERAL (SELECT inhparent FROM pg_inherits WHERE inhrelid = n.oid OFFSET 0) i
UNION ALL
SELECT 'unlockable', '', name, '', '' FROM named
WHERE relrowsecurity OR relkind IN ('m', 'f') OR NOT has_any_column_privilege(oid, 'UPDATE')
UNION ALL
SELECT 'generated', '', n.name, '', a.attname::text
FROM named n, LATERAL (SELECT attname FROM pg_attribute WHERE attrelid = n.oid AND attgenerated <> '' OFFSET 0) a
UNION ALL
SELECT DISTINCT 'view', '', n.name, concat(
  'SELECT ', CASE WHEN r.tree LIKE '%:hasAggs true%' THEN 'count(*)' ELSE '1' END,
  (SELECT string_agg(format(', %I()', proname), '') FROM pg_proc WHERE oid = ANY (r.routines)),
  (SELECT ' FROM ' || string_agg(format('"%s"', replace(relname, '"', '""')), ', ') FROM pg_class WHERE oid = ANY (r.tables) AND oid <> n.oid),
  CASE WHEN r.tree ~ ':strength [234] ' THEN ' FOR UPDATE' END), ''
FROM named n, LATERAL (
  SELECT ev_action::text AS tree,
    ARRAY(SELECT refobjid FROM pg_depend WHERE classid = w.tableoid AND objid = w.oid AND refclassid = 'pg_proc'::regclass) AS routines,
    ARRAY(SELECT refobjid FROM pg_depend WHERE classid = w.tableoid AND objid = w.oid AND refclassid = 'pg_class'::regclass) AS tables
  FROM pg_rewrite w WHERE ev_class = n.oid AND ev_type = '1' AND n.relkind = 'v' OFFSET 0) r
UNION ALL
SELECT e.event, '', n.name, r.action, ''
FROM named n, events e, LATERAL (
  SELECT substring(pg_get_ruledef(oid) FROM ' DO .*') AS action FROM pg_rewrite
  WHERE ev_class = n.oid AND ev_type::text = e.rule AND ev_enabled IN ('O', 'A') OFFSET 0) r
UNION ALL
SELECT DISTINCT CASE WHEN t.tginitdeferred THEN 'deferred ' ELSE '' END || e.event, '', f.name, t.source, t.columns
FROM family f, LATERAL (
  SELECT tgtype, tginitdeferred,
    CASE
      WHEN NOT tgisinternal OR tgfoid >= 16384 THEN format('SELECT %I()', (SELECT proname FROM pg_proc WHERE oid = tgfoid))
      WHEN tgfoid = '"RI_FKey_cascade_del"'::regproc THEN format('DELETE FROM %s', tgconstrrelid::regclass)
    END AS source,
    coalesce((SELECT string_agg(attname::text, ',') FROM pg_attribute WHERE attrelid = tgrelid AND attnum = ANY (tgattr)), '') AS columns
  FROM pg_trigger WHERE tgrelid = f.oid AND tgenabled IN ('O', 'A') OFFSET 0) t, events e
WHERE t.tgtype & e.bits <> 0 AND t.source IS NOT NULL
UNION ALL
SELECT DISTINCT e.event, '', n.name, format('SELECT %I()', (SELECT proname FROM pg_proc WHERE oid = d.refobjid)), ''
FROM named n, LATERAL (
  SELECT tableoid AS class, oid, 'insert' AS event FROM pg_attrdef WHERE adrelid = n.oid
  UNION ALL
  SELECT tableoid, oid, unnest(ARRAY['insert', 'update']) FROM pg_constraint WHERE conrelid = n.oid AND contype = 'c') e, LATERAL (
  SELECT refobjid FROM pg_depend WHERE classid = e.class AND objid = e.oid AND refclassid = 'pg_proc'::regclass OFFSET 0) d
UNION ALL
SELECT DISTINCT CASE WHEN prokind IN ('a', 'w') THEN 'aggregate' ELSE 'set' END, '', proname::text, '', ''
FROM pg_proc WHERE proname = ANY (ARRAY[{names}]::name[]) AND (prokind IN ('a', 'w') OR proretset)
UNION ALL
SELECT DISTINCT CASE WHEN p.language IN ('sql', 'plpgsql') THEN 'routine' ELSE 'foreign routine' END, '', proname::text,
  CASE
    WHEN proname ~ '^(claim|outbox_)' AND pronamespace IN (SELECT relnamespace FROM pg_class WHERE relname = 'processed_messages')
      THEN CASE WHEN proname ~ '^(claim|outbox_add.*)$' THEN 'INSERT INTO outbox_messages' ELSE '' END
    WHEN prosrc = '' THEN substring(pg_get_functiondef(p.oid) FROM '\n(?:BEGIN ATOMIC|RETURN ).*')
    ELSE prosrc
  END, ''
FROM (
  SELECT *, (SELECT lanname FROM pg_language WHERE oid = prolang) AS language
  FROM pg_proc WHERE proname = ANY (ARRAY[{names}]::name[]) OFFSET 0) p
WHERE p.oid >= 16384 AND p.language NOT IN ('c', 'internal')
UNION ALL
SELECT 'routine', '', name, regexp_replace(statement, '^.*?\mPREPARE\M.*?\mAS\M', '', 'i'), ''
FROM pg_prepared_statements WHERE name IN ({names})`

// tablesOfMariaDB is for MySQL too. A role that may only use a view doesn't get its query, so the
// answer is the worst that the query could do. Without the right TRIGGER, the role gets no triggers.
// The texts are binary, because UNION refuses some pairs of collations.
const tablesOfMariaDB = `SELECT 'key', {schema}, CAST(TABLE_NAME AS BINARY), CAST('' AS BINARY), CAST(GROUP_CONCAT(COALESCE(COLUMN_NAME, '?')) AS BINARY)
FROM information_schema.STATISTICS
WHERE {in TABLE_SCHEMA} AND HEX(LOWER(TABLE_NAME)) IN ({names}) AND NON_UNIQUE = 0
GROUP BY TABLE_NAME, INDEX_NAME
UNION ALL
SELECT 'generated', {schema}, CAST(TABLE_NAME AS BINARY), '', CAST(COLUMN_NAME AS BINARY)
FROM information_schema.COLUMNS
WHERE {in TABLE_SCHEMA} AND HEX(LOWER(TABLE_NAME)) IN ({names})
  AND (UPPER(EXTRA) LIKE '% GENERATED%' OR UPPER(EXTRA) LIKE '%ON UPDATE%')
UNION ALL
SELECT 'view', {schema}, CAST(TABLE_NAME AS BINARY), COALESCE(CAST(NULLIF(VIEW_DEFINITION, '') AS BINARY), '` + anyRead + `'), ''
FROM information_schema.VIEWS
WHERE {in TABLE_SCHEMA} AND HEX(LOWER(TABLE_NAME)) IN ({names})
UNION ALL
SELECT CAST(LOWER(EVENT_MANIPULATION) AS BINARY), {schema}, CAST(EVENT_OBJECT_TABLE AS BINARY), CAST(ACTION_STATEMENT AS BINARY), ''
FROM information_schema.TRIGGERS
WHERE {in EVENT_OBJECT_SCHEMA} AND HEX(LOWER(EVENT_OBJECT_TABLE)) IN ({names})`

// routineOfMariaDB is for one name, because MariaDB would read all routines for a list. Here too, a
// source that the role may not read counts as the worst, and Yekbar's own procedures as an INSERT.
const routineOfMariaDB = `SELECT 'routine', {schema}, CAST(ROUTINE_NAME AS BINARY), CAST(CASE
    WHEN ROUTINE_NAME LIKE '%outbox_add' OR ROUTINE_NAME LIKE '%outbox_add_bytes' THEN 'INSERT INTO outbox_messages'
    WHEN ROUTINE_DEFINITION <> '' THEN ROUTINE_DEFINITION
    WHEN SQL_DATA_ACCESS = 'NO SQL' THEN ''
    WHEN SQL_DATA_ACCESS = 'READS SQL DATA' THEN '` + anyRead + `'
    ELSE '` + anyChange + `'
  END AS BINARY), ''
FROM information_schema.ROUTINES
WHERE {in ROUTINE_SCHEMA} AND ROUTINE_NAME = _utf8mb3 X{names}`

// objectsOfSQLite lets each trigger fire at every change, because only its text has the event.
const objectsOfSQLite = `WITH named AS (
  SELECT type, tbl_name AS name, sql FROM sqlite_master WHERE hex(lower(tbl_name)) IN ({names})
)
SELECT 'key', '', name, '', (SELECT group_concat(name) FROM pragma_table_info(named.name) WHERE pk > 0)
FROM named WHERE type = 'table'
UNION ALL
SELECT 'key', '', named.name, '', (SELECT group_concat(coalesce(name, '?')) FROM pragma_index_info(i.name))
FROM named, pragma_index_list(named.name) i WHERE named.type = 'table' AND i."unique" AND NOT i.partial
UNION ALL
SELECT 'view', '', name, sql, '' FROM named WHERE type = 'view'
UNION ALL
SELECT column1, '', name, substr(sql, instr(upper(sql), 'BEGIN')), ''
FROM named, (VALUES ('insert'), ('update'), ('delete')) WHERE type = 'trigger'`
