package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

var createFunction = regexp.MustCompile(`(?m)^CREATE FUNCTION "yekbar"\."(\w+)"`)

// functions reports missing functions of PostgreSQL, as after a copy of only the tables. Go
// doesn't call them, so this is no problem for workers.
func (e *examination) functions() {
	if e.Dialect != schema.PostgreSQL {
		return
	}
	migrations, err := schema.SQL(e.Dialect, schema.Names{}, 0, schema.Version)
	if err != nil {
		e.failed("functions", err)
		return
	}
	var names string
	if !e.ask("functions", []any{&names}, `SELECT COALESCE(pg_catalog.string_agg(p.proname, ' '), '')
		FROM pg_catalog.pg_proc p
		JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace
		WHERE n.nspname = $1`, e.Names.SchemaName()) {
		return
	}
	overloads := map[string]int{}
	for name := range strings.FieldsSeq(names) {
		overloads[name]++
	}
	var missing []string
	for _, m := range createFunction.FindAllStringSubmatch(migrations, -1) {
		overloads[m[1]]--
		if overloads[m[1]] < 0 && !slices.Contains(missing, m[1]) {
			missing = append(missing, m[1])
		}
	}
	if len(missing) > 0 {
		// The whole output would fail, because the tables exist.
		mend := fmt.Sprintf("execute only the statements that create, replace or grant these functions, from the output of yekbar migrate --print --to %d", schema.Version)
		e.add("functions", Warning, mend, "functions for callers from SQL are missing: %s", strings.Join(missing, ", "))
	}
}
