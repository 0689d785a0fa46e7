package sqlscan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// describeUses writes a read as its table, with "/key" or "/sum".
func describeUses(uses []writeback.Use) string {
	var words []string
	add := func(verb string, tables []string) {
		if len(tables) > 0 {
			words = append(words, verb+" "+strings.Join(tables, ","))
		}
	}
	for _, u := range uses {
		tables := map[bool][]string{}
		for _, r := range u.Reads {
			name := r.Table
			if r.ByKey {
				name += "/key"
			}
			if r.Sum {
				name += "/sum"
			}
			tables[r.Locked] = append(tables[r.Locked], name)
		}

		add("reads", tables[false])
		add("locks", tables[true])
		add("inserts", u.Inserts)
		add("updates", u.Updates)
		if u.Locks && len(tables[true]) == 0 {
			words = append(words, "locks")
		}
		if u.HidesConflict {
			words = append(words, "hides")
		}
		if u.Unseen {
			words = append(words, "unseen")
		}
	}
	return strings.Join(words, "; ")
}

func usesOf(d schema.Dialect, sql string) []writeback.Use { return withoutCatalog(d, sql).uses }

func TestTablesOfAStatement(t *testing.T) {
	for dialect, cases := range map[schema.Dialect]map[string]string{
		schema.PostgreSQL: {
			"":                                     "",
			"SELECT 1":                             "",
			"SELECT 'FROM stock' -- FOR UPDATE":    "",
			"SELECT extract(year FROM day)":        "",
			"SELECT n FROM generate_series(1,3) n": "",
			"FETCH NEXT FROM orders":               "",
			"SELECT pg_advisory_unlock(1)":         "",

			"-- name: Units :one\nSELECT units FROM stock WHERE id = $1":                    "reads stock",
			`SELECT * FROM "shop"."Stock" WHERE "Stock"."id" = $1 ORDER BY id, units`:       "reads Stock",
			"SELECT s.update, a IS DISTINCT FROM b FROM ONLY stock s GROUP BY a, b":         "reads stock",
			"SELECT * FROM a x, b AS y LEFT JOIN c USING (id, n), LATERAL (TABLE d) z":      "reads a,b,c,d",
			"SELECT * FROM (a JOIN b ON f(a.x, b.x)) JOIN (SELECT x, y FROM c) q ON true":   "reads a,b,c",
			"SELECT (SELECT max(n) FROM a), m FROM b UNION SELECT 1, k FROM c LIMIT 1":      "reads a/sum,b/sum,c/sum",
			"SELECT * FROM (WITH w AS (SELECT FROM a), v AS (SELECT 1) SELECT FROM b) q, c": "reads a,b,c",

			"SELECT 1 FROM stock FOR UPDATE":                "locks stock",
			"select 1 from a, b for no key update of a, b":  "locks a,b",
			"SELECT FROM a x, b y FOR UPDATE OF y":          "reads a; locks b",
			"SELECT FROM (SELECT FROM a) q FOR UPDATE":      "locks a",
			"SELECT (SELECT n FROM a) FROM b FOR UPDATE":    "reads a; locks b",
			"SELECT 1 FROM stock FOR SHARE":                 "locks stock",
			"SELECT 1 FROM stock FOR KEY SHARE SKIP LOCKED": "reads stock",
			"SELECT pg_catalog.pg_advisory_xact_lock($1)":   "locks",
			"SELECT * FROM pg_try_advisory_lock_shared(1)":  "locks",
			"LOCK TABLE stock IN SHARE ROW EXCLUSIVE MODE":  "locks",
			"DO $$ BEGIN LOCK stock; END $$":                "locks",
			"DO $$ BEGIN NULL; END $$":                      "",

			"UPDATE stock SET units = units - 1, n = replace(n, 'a', 'b') RETURNING a, b":   "updates stock",
			"UPDATE ONLY shop.stock AS s SET units = o.n FROM orders o, unnest($1) u":       "reads orders; updates stock",
			"UPDATE stock SET units = (SELECT units FROM stock) - 1":                        "reads stock; updates stock",
			"UPDATE jobs SET n = 1 WHERE id IN (SELECT id FROM jobs FOR UPDATE)":            "locks jobs; updates jobs",
			"WITH q AS (SELECT 1) UPDATE stock SET n = 1":                                   "updates stock",
			"WITH gone AS (DELETE FROM a RETURNING *) INSERT INTO b SELECT * FROM gone":     "reads gone; inserts b; updates a",
			"DELETE FROM stock USING orders WHERE true":                                     "reads orders; updates stock",
			"MERGE INTO stock s USING orders o ON true WHEN MATCHED THEN UPDATE SET n=1":    "reads orders; inserts stock; updates stock; hides",
			"INSERT INTO stock (id, n) VALUES (1, 2), (3, 4) ON CONFLICT (id) DO NOTHING":   "inserts stock; hides",
			"INSERT INTO stock VALUES (1) ON CONFLICT (id) DO UPDATE SET a = 1, b = 2":      "inserts stock; updates stock; hides",
			"CREATE TEMP TABLE t (a int REFERENCES b ON UPDATE CASCADE ON DELETE SET NULL)": "",
			"TRUNCATE TABLE a, b":                "updates a,b",
			"SELECT FROM a; UPDATE a SET n = 1;": "reads a; updates a",
		},
		schema.MariaDB: {
			"SELECT * FROM `shop`.`stock` USE INDEX (a, b) WHERE n = 'it\\'s FROM x' LIMIT 1, 2": "reads stock",
			"SELECT 1 FROM stock LOCK IN SHARE MODE":                                             "locks stock",
			"SELECT GET_LOCK('show', 10)":                                                        "locks",
			"UPDATE LOW_PRIORITY IGNORE a JOIN b USING (id) SET a.n = b.n":                       "updates a,b",
			"DELETE s FROM Stock s":                                                              "updates s,stock",
			"CALL book":                                                                          "reads *; inserts *; updates *; hides",
			"REPLACE stock VALUES (1)":                                                           "inserts stock; updates stock; hides",
			"INSERT IGNORE INTO stock SET id = 1, n = 2":                                         "inserts stock; hides",
			"INSERT INTO `stock` (`id`) VALUES (?) ON DUPLICATE KEY UPDATE a = VALUES(a), b = 1": "inserts stock; updates stock; hides",
		},
		schema.SQLite: {
			"SELECT * FROM [stock]":                   "reads stock",
			"INSERT OR REPLACE INTO stock VALUES (1)": "inserts stock; updates stock; hides",
			"UPDATE OR IGNORE stock SET n = 1":        "updates stock",
		},
	} {
		for sql, want := range cases {
			if got := describeUses(usesOf(dialect, sql)); got != want {
				t.Errorf("%s: %s\n got: %s\nwant: %s", dialect, sql, got, want)
			}
		}
	}
}

func FuzzTables(f *testing.F) {
	for _, seed := range []string{"SELECT FROM a.", "UPDATE", "FROM ((", "SELECT FROM ), (", "INSERT INTO a . ( . b", "DELETE USING", "WITH (UPDATE a, JOIN",
		"SELECT a b FROM a WHERE (a.) AND ORDER BY b", "DO 'BEGIN EXECUTE ''LOCK %I''; NEW.a = 1 END'"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		for _, d := range schema.Dialects() {
			// A comment before a statement changes nothing.
			plain := fmt.Sprint(usesOf(d, sql))
			if commented := fmt.Sprint(usesOf(d, "-- UPDATE stock\n"+sql)); commented != plain {
				t.Errorf("%s: %q gives %s, and after a comment %s", d, sql, plain, commented)
			}
		}
	})
}
