package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// searchPath checks whether Yekbar's schema hides the tables of a service. PostgreSQL's
// default path begins with "$user". So a role with the schema's name looks there first, once
// the schema exists, and its CREATE TABLE IF NOT EXISTS makes a second, empty table.
func (e *examination) searchPath() {
	var user, path, namesakePath string
	ours := e.Names.SchemaName()
	// A person often runs doctor as another role than the service's. That role's path
	// is its most specific setting, or else the server's.
	if !e.ask("search path", []any{&user, &path, &namesakePath}, `SELECT current_user, p.setting, coalesce((
			SELECT substr(c, length('search_path=') + 1)
			FROM pg_catalog.pg_db_role_setting s, unnest(s.setconfig) c
			WHERE starts_with(c, 'search_path=')
				AND s.setrole IN (0, (SELECT oid FROM pg_catalog.pg_roles WHERE rolname = $1))
				AND s.setdatabase IN (0, (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()))
			ORDER BY s.setrole DESC, s.setdatabase DESC LIMIT 1),
			CASE WHEN p.source IN ('configuration file', 'command line') THEN p.setting ELSE p.boot_val END)
		FROM pg_catalog.pg_settings p WHERE p.name = 'search_path'`, ours) {
		return
	}
	e.hiddenTables(user, schemasOf(path))
	if user != ours {
		e.hiddenTables(ours, schemasOf(namesakePath))
	}
}

// hiddenTables reports the role's tables that come after Yekbar's schema in its path. A
// role without such tables, as that of a relay, may have any name.
func (e *examination) hiddenTables(role string, path []string) {
	ours := e.Names.SchemaName()
	isOurs := func(name string) bool { return name == ours || (name == "$user" && role == ours) }
	at := slices.IndexFunc(path, isOurs)
	if at < 0 {
		return
	}
	var others, later []string
	for i, name := range path {
		if isOurs(name) {
			continue
		}
		others = append(others, schema.Quote(e.Dialect, name))
		if i > at {
			later = append(later, name)
		}
	}
	var database, hidden, owned string
	if !e.ask("search path", []any{&database, &hidden, &owned}, `SELECT quote_ident(current_database()),
			coalesce(string_agg(format('%I.%I', n.nspname, c.relname), ', ' ORDER BY c.relname) FILTER (WHERE twin.oid IS NOT NULL), ''),
			coalesce(min(format('%I.%I', n.nspname, c.relname)) FILTER (WHERE c.relowner = r.oid OR NOT r.rolsuper AND pg_has_role(r.oid, c.relowner, 'USAGE')), '')
		FROM pg_catalog.pg_class c
		JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
		JOIN pg_catalog.pg_roles r ON r.rolname = $1
		LEFT JOIN pg_catalog.pg_class twin ON twin.relname = c.relname
			AND twin.relnamespace = (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = $2 AND has_schema_privilege(r.oid, oid, 'USAGE'))
		WHERE n.nspname = ANY (string_to_array($3, chr(10))) AND n.nspname <> 'pg_catalog' AND c.relkind IN ('r', 'p')
			AND has_table_privilege(r.oid, c.oid, 'INSERT, UPDATE')
			-- Not the tables of extensions.
			AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')`,
		role, ours, strings.Join(later, "\n")) {
		return
	}
	alter := fmt.Sprintf("ALTER ROLE %s IN DATABASE %s SET search_path = %s",
		schema.Quote(e.Dialect, role), database, strings.Join(append(others, schema.Quote(e.Dialect, ours)), ", "))
	switch {
	case hidden != "":
		e.add("search path", Warning, "stop the service, move any rows of yours into the hidden tables, take search_path out of its URL, and run "+alter,
			"for role %q, tables of the same name in Yekbar's schema %q hide %s", role, ours, hidden)
	case owned != "" && path[0] == "$user" && role == ours: // a path that names the schema is deliberate
		e.add("search path", Warning, alter,
			"role %q has the name of Yekbar's schema, so its new tables go there; CREATE TABLE IF NOT EXISTS can hide a table such as %s behind an empty one", role, owned)
	}
}

var pathElement = regexp.MustCompile(`"((?:[^"]|"")*)"|[^,\s]+`)

// schemasOf returns the names in a value of search_path.
func schemasOf(path string) (names []string) {
	for _, m := range pathElement.FindAllStringSubmatch(path, -1) {
		if m[0][0] != '"' {
			names = append(names, strings.ToLower(m[0]))
		} else if m[1] != "" {
			names = append(names, strings.ReplaceAll(m[1], `""`, `"`))
		}
	}
	return names
}
