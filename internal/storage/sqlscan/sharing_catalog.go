package sqlscan

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A sharingCatalog has the functions and tables of a PostgreSQL database whose use leaves state in
// a transaction. The values of its maps describe that state.
type sharingCatalog struct {
	functions map[string]string // by name, for all schemas; also prepared statements
	tables    map[string]string // by OID
	oids      string            // the keys of tables, as an array of PostgreSQL
	catches   bool              // one of all functions can catch a lock timeout
	expires   time.Time
}

// A catalog is kept for catalogKeep times as long as it took to read, and at most for
// catalogMaxAge. So it is nearly current, and a large one costs little.
const (
	catalogKeep   = 200
	catalogMaxAge = time.Minute
)

// forSharing returns the consumer's sharingCatalog. query returns the only value of a statement.
func (cs *Catalogs) forSharing(consumer string, query func(sql string) (string, error)) (*sharingCatalog, error) {
	began := time.Now()
	if kept, ok := cs.sharing.Load(consumer); ok && began.Before(kept.(*sharingCatalog).expires) {
		return kept.(*sharingCatalog), nil
	}
	text, err := query(readCatalog)
	if err != nil {
		return nil, err
	}
	c, err := parseCatalog(text)
	if err != nil {
		return nil, fmt.Errorf("read the functions and triggers of the database: %w", err)
	}
	c.expires = began.Add(min(catalogKeep*time.Since(began), catalogMaxAge))
	cs.sharing.Store(consumer, c)
	return c, nil
}

// readCatalog returns the functions and triggers that were made after the database
// (FirstNormalObjectId is 16384), without functions in C (12 and 13) and without the
// triggers of constraints that are checked at once. The connection's prepared statements
// count as functions: a pool prepares the same ones on each of its connections.
const readCatalog = `SELECT json_build_object(
  'functions', (
    SELECT json_agg(f)
    FROM (
      SELECT json_build_array(proname, prosrc, 'function')
      FROM pg_proc
      WHERE oid >= 16384 AND prolang NOT IN (12, 13)
      UNION ALL
      SELECT json_build_array(name, statement, 'prepared statement')
      FROM pg_prepared_statements
    ) fs (f)),
  'triggers', (
    SELECT json_agg(json_build_array(t.tgrelid::text, p.proname, CASE WHEN t.tginitdeferred THEN c.conname END))
    FROM pg_trigger t
    JOIN pg_proc p ON p.oid = t.tgfoid
    LEFT JOIN pg_constraint c ON c.oid = t.tgconstraint
    WHERE (t.tginitdeferred OR NOT t.tgisinternal) AND t.tgenabled <> 'D')
)::text`

// lastingSource also matches within quotes, because a function may execute a string.
var lastingSource = regexp.MustCompile(`(?i)\b(set_config|pg_notify|on\s+commit|set\s+(local|constraints|transaction))\b|\bnotify\s+[\w"%']`)

// catchingSource finds the conditions of PL/pgSQL that include a lock timeout (55P03), and
// the words with which Python, Perl, Tcl and JavaScript catch errors.
var catchingSource = regexp.MustCompile(`(?i)\b(others|lock_not_available|object_not_in_prerequisite_state|55P03|55000|try|eval|catch)\b`)

func parseCatalog(text string) (*sharingCatalog, error) {
	var found struct {
		Functions [][3]string // name, source, kind
		Triggers  [][3]string // table's OID, function, deferred constraint
	}
	if err := json.Unmarshal([]byte(text), &found); err != nil {
		return nil, err
	}
	c := &sharingCatalog{functions: map[string]string{}, tables: map[string]string{}}
	callers := map[string][]string{}
	for _, f := range found.Functions {
		for _, s := range scan(schema.PostgreSQL, f[1], reading{}) {
			for _, called := range s.Calls {
				callers[called] = append(callers[called], f[0])
			}
		}
	}
	var mark func(function, what string)
	mark = func(function, what string) {
		if c.functions[function] == "" {
			c.functions[function] = what
			for _, caller := range callers[function] {
				mark(caller, what)
			}
		}
	}
	for _, f := range found.Functions {
		c.catches = c.catches || catchingSource.MatchString(f[1])
		if lastingSource.MatchString(f[1]) {
			mark(f[0], "state from the "+f[2]+" "+f[0])
		}
	}
	for _, t := range found.Triggers {
		if t[2] != "" {
			c.tables[t[0]] = "the deferred constraint " + t[2]
		} else if what := c.functions[t[1]]; what != "" {
			c.tables[t[0]] = what
		}
	}
	c.oids = "{" + strings.Join(slices.Collect(maps.Keys(c.tables)), ",") + "}"
	return c, nil
}
