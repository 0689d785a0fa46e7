package check

import "github.com/yekbar-go/yekbar"

// PostgreSQL's default search_path begins with "$user". So a role with the name of Yekbar's schema
// looks there first, once that schema exists. Its CREATE TABLE IF NOT EXISTS then makes a second,
// empty table, and handlers change that one.

// fromLaterTables joins Yekbar's schema o with the tables c that this session may write, and that
// come after o in its search_path. The tables of extensions don't count.
const fromLaterTables = `FROM pg_catalog.pg_namespace o
JOIN pg_catalog.pg_namespace n ON n.nspname <> 'pg_catalog'
  AND pg_catalog.array_position(pg_catalog.current_schemas(false), n.nspname) > pg_catalog.array_position(pg_catalog.current_schemas(false), o.nspname)
JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relkind IN ('r', 'p')
WHERE o.nspname = $1
  AND pg_catalog.has_table_privilege(c.oid, 'INSERT, UPDATE')
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')`

// putOursLast is the repair: the same path, with Yekbar's schema at its end.
const putOursLast = `pg_catalog.format('ALTER ROLE %I IN DATABASE %I SET search_path = %s, %I', SESSION_USER, pg_catalog.current_database(), (
    SELECT pg_catalog.string_agg(pg_catalog.quote_ident(p.name), ', ' ORDER BY p.n)
    FROM pg_catalog.unnest(pg_catalog.current_schemas(false)) WITH ORDINALITY AS p(name, n)
    WHERE p.name <> o.nspname
  ), o.nspname)`

// searchPath refuses a session whose tables Yekbar's schema hides, or may soon hide. A role without
// such tables, as that of a relay, may have any name.
func (c *Checker) searchPath() error {
	before := len(c.problems)
	err := c.apply(rule{
		class: yekbar.ErrEnvironment,
		problem: `pg_catalog.format('for role %I, tables of the same name in schema %I hide %s. Move any rows of yours into the hidden tables, '
    'take search_path out of the URL if it is there, and put that schema last', CURRENT_USER, o.nspname,
    pg_catalog.string_agg(pg_catalog.format('%I.%I', n.nspname, c.relname), ', ' ORDER BY c.relname))`,
		repair: putOursLast,
		from: fromLaterTables + `
  AND EXISTS (SELECT FROM pg_catalog.pg_class twin WHERE twin.relnamespace = o.oid AND twin.relname = c.relname)
GROUP BY o.nspname`,
	})
	if err != nil || len(c.problems) > before {
		return err
	}

	// A path that names the schema is deliberate. A superuser is a member of every owner.
	return c.apply(rule{
		class: yekbar.ErrEnvironment,
		problem: `pg_catalog.format('role %I has the name of Yekbar''s schema, so its new tables go there, and CREATE TABLE IF NOT EXISTS '
    'can hide a table such as %s behind an empty one. Put that schema last', CURRENT_USER,
    pg_catalog.min(pg_catalog.format('%I.%I', n.nspname, c.relname)))`,
		repair: putOursLast,
		from: fromLaterTables + `
  AND o.nspname = CURRENT_USER
  AND pg_catalog.current_setting('search_path') LIKE '"$user"%'
  AND (pg_catalog.pg_get_userbyid(c.relowner) = CURRENT_USER
    OR pg_catalog.current_setting('is_superuser') = 'off' AND pg_catalog.pg_has_role(c.relowner, 'USAGE'))
GROUP BY o.nspname`,
	})
}
