package sqlscan

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A fixedCatalog answers with those of its rows whose names are in the query.
type fixedCatalog struct {
	rows    [][]string
	queries int
}

func (c *fixedCatalog) AskCatalog(_ context.Context, query string) (rows [][]string, _ error) {
	c.queries++
	for _, row := range c.rows {
		if strings.Contains(query, "E'"+row[2]+"'") {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func (c *fixedCatalog) add(kind, name, text, list string) {
	c.rows = append(c.rows, []string{kind, "", name, text, list})
}

func shopCatalog() *fixedCatalog {
	c := new(fixedCatalog)
	c.add("key", "stock", "1", "id")
	c.add("key", "stock", "1", "shop,sku")
	c.add("key", "twice", "2", "id")
	c.add("table", "twice", "3", "")
	c.add("view", "shelf", `SELECT 1 FROM "stock"`, "")
	c.add("parent", "stock_1", "stock", "")
	c.add("unlockable", "private", "", "")
	c.add("aggregate", "median", "", "")
	c.add("set", "unnest", "", "")
	c.add("routine", "audit", "INSERT INTO log VALUES (1)", "")
	c.add("update", "prices", "SELECT audit()", "cents")
	c.add("delete", "prices", "LOCK prices", "")
	return c
}

func readText(t *testing.T, c *fixedCatalog, sql string) *text {
	return must.Get(new(Catalog).read(t.Context(), schema.PostgreSQL, sql, c))
}

func TestUsesBehindNames(t *testing.T) {
	for sql, want := range map[string]string{
		"SELECT * FROM shelf":              "reads stock",
		"SELECT sum(n) FROM shelf":         "reads stock/sum",
		"SELECT median(n) FROM stock_1":    "reads stock/sum",
		"UPDATE shelf SET n = 1":           "updates shelf,stock",
		"UPDATE prices SET cents = 1":      "updates prices; inserts log",
		"UPDATE prices SET (cents) = (1)":  "updates prices; inserts log",
		"UPDATE prices SET note = ''":      "updates prices",
		"INSERT INTO prices VALUES (1)":    "inserts prices",
		"DELETE FROM prices":               "updates prices; locks",
		"SELECT shop.audit() FROM stock_1": "inserts log; reads stock",

		"SELECT * FROM stock WHERE id = $1":                                     "reads stock/key",
		`SELECT * FROM stock s WHERE (("s"."sku" = $1) AND (shop = 7)) LIMIT 1`: "reads stock/key",
		"SELECT count(*) FROM stock WHERE id = $1 AND (a OR b)":                 "reads stock/key",
		"SELECT count(*) FROM stock WHERE id IN ($1, $2)":                       "reads stock/key/sum",
		"SELECT 1 WHERE NOT EXISTS (SELECT FROM stock WHERE id = $1)":           "reads stock/key",
		"SELECT * FROM stock WHERE sku = $1":                                    "reads stock",
		"SELECT * FROM stock WHERE id = $1 OR n = 1":                            "reads stock",
		"SELECT * FROM stock WHERE (id = $1 AND a OR b)":                        "reads stock",
		"SELECT * FROM stock WHERE NOT id = $1":                                 "reads stock",
		"SELECT * FROM stock WHERE id >= $1":                                    "reads stock",
		"SELECT * FROM stock WHERE id = parent":                                 "reads stock",
		"SELECT * FROM stock WHERE id = (SELECT 1 FROM a)":                      "reads stock,a",
		"SELECT * FROM stock, a WHERE a.id = $1":                                "reads stock,a",
		"SELECT * FROM twice WHERE id = $1":                                     "reads twice",
	} {
		if got := describeUses(readText(t, shopCatalog(), sql).uses); got != want {
			t.Errorf("%s\n got: %s\nwant: %s", sql, got, want)
		}
	}
}

func TestUsesOfARoutine(t *testing.T) {
	for source, want := range map[string]string{
		"BEGIN /* lock */ RAISE NOTICE 'FOR UPDATE'; lock := 1; END":                                 "",
		"DECLARE a int; lock int; BEGIN LOCK a; END":                                                 "locks",
		"BEGIN SELECT n INTO v FROM stock WHERE id = wanted; UPDATE stock SET n = v; END":            "reads stock/key; updates stock",
		"BEGIN IF (SELECT count(*) FROM a) > 0 THEN DELETE FROM b; ELSE PERFORM FROM c; END IF; END": "reads a/sum; updates b; reads c",
		"BEGIN n := count(*) FROM a; END":                                                            "reads a/sum",
		"BEGIN FOR r IN UPDATE a SET n = 1 RETURNING * LOOP INSERT INTO b VALUES (1); END LOOP; END": "updates a; inserts b",
		"BEGIN RETURN QUERY INSERT INTO a VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 1; END":      "inserts a; updates a; hides",
		"BEGIN PERFORM audit(); LOCK a; PERFORM audit(); PERFORM f(); END":                           "inserts log; locks; inserts log",
		"BEGIN LOOP PERFORM FROM a; LOCK b; END LOOP; END":                                           "reads a; locks; reads a; locks",
		"BEGIN EXECUTE format('UPDATE %I.t_%s SET n = 1', a, b); END":                                "updates *",
		"BEGIN q := 'SELECT FROM ' || t || ' FOR UPDATE'; EXECUTE q; RAISE 'lock a'; END":            "locks *",
		"BEGIN EXECUTE given; END":                                                                   "unseen",
	} {
		c := shopCatalog()
		c.add("routine", "f", source, "")
		if got := describeUses(readText(t, c, "SELECT f()").uses); got != want {
			t.Errorf("%s\n got: %s\nwant: %s", source, got, want)
		}
	}
}

func TestWhereALockIsAdded(t *testing.T) {
	for sql, want := range map[string]string{
		"SELECT * FROM stock WHERE id = $1; -- note":                     `SELECT * FROM stock WHERE id = $1 FOR NO KEY UPDATE OF "stock"; -- note`,
		`SELECT lower(n) FROM shop.stock AS "S" LIMIT 1`:                 `SELECT lower(n) FROM shop.stock AS "S" LIMIT 1 FOR NO KEY UPDATE OF "S"`,
		"SELECT FROM stock_1 FOR KEY SHARE":                              `SELECT FROM stock_1 FOR KEY SHARE FOR NO KEY UPDATE OF "stock_1"`,
		"SELECT FROM a JOIN stock s ON true FOR UPDATE OF a SKIP LOCKED": `SELECT FROM a JOIN stock s ON true FOR UPDATE OF a SKIP LOCKED FOR NO KEY UPDATE OF "s"`,
		"SELECT FROM a JOIN stock s ON true":                             "",
		"SELECT FROM a LEFT JOIN stock s ON true FOR UPDATE OF a":        "",
		"SELECT FROM stock RIGHT JOIN a ON true FOR UPDATE OF a":         "",
		"SELECT FROM a JOIN stock s ON true FOR UPDATE OF a LIMIT 1":     "",
		"SELECT FROM stock FOR KEY SHARE SKIP LOCKED":                    "",
		"SELECT FROM stock WHERE id IN (SELECT id FROM a)":               "",
		"SELECT (SELECT n FROM stock)":                                   "",
		"SELECT FROM (SELECT FROM stock) s":                              "",
		"SELECT n FROM stock UNION (SELECT 1)":                           "",
		"SELECT DISTINCT n FROM stock":                                   "",
		"SELECT median(n) FROM stock":                                    "",
		"SELECT unnest(tags) FROM stock":                                 "",
		"SELECT audit() FROM stock":                                      "",
		"SELECT n INTO copy FROM stock":                                  "",
		"SELECT FROM shelf":                                              "",
		"SELECT FROM private":                                            "",
		"SELECT FROM stock; SELECT 1":                                    "",
	} {
		text := readText(t, shopCatalog(), sql)
		got := ""
		for _, r := range text.uses[0].Reads {
			if r.Lockable && r.Table != "a" {
				got = text.withLock(schema.PostgreSQL, sql, []string{r.Table})
			}
		}
		if got != want {
			t.Errorf("%s\n got: %s\nwant: %s", sql, got, want)
		}
	}
}

func TestSortsOfAQuery(t *testing.T) {
	for sql, want := range map[string][]string{
		"SELECT id FROM a": nil,
		"SELECT id, n FROM a ORDER BY a.n - m LIMIT 1":    {"n", "m"},
		"SELECT a.n AS n FROM a ORDER BY n":               {"n"},
		"SELECT id, n FROM a ORDER BY 2":                  {"*"},
		"SELECT n - m AS free FROM a ORDER BY free":       {"*"},
		"SELECT abs(n) free, id FROM a ORDER BY id, free": {"*"},
	} {
		if got := allTokens(schema.PostgreSQL, sql)[0].sorts(schema.PostgreSQL); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", sql, got, want)
		}
	}
}

func TestAnOutlineHasNoValues(t *testing.T) {
	for _, c := range []struct {
		dialect   schema.Dialect
		sql, want string
	}{
		{schema.PostgreSQL, "SELECT \"a\".n /* jo */\n  FROM a WHERE m = 'jo' AND k = $$jo$$ AND n = 47 + $12", `SELECT "a".n FROM a WHERE m = ? AND k = ? AND n = ? + $12`},
		{schema.MariaDB, "SELECT `n` FROM a WHERE m = \"jo\" # jo", "SELECT `n` FROM a WHERE m = ?"},
		{schema.MariaDB, `SELECT 'a\', 'jo'`, "SELECT ? …"},
		{schema.SQLite, "SELECT" + strings.Repeat(" n", 1000), "SELECT" + strings.Repeat(" n", 147) + " …"},
	} {
		if got := outline(c.dialect, c.sql); got != c.want {
			t.Errorf("%s\n got: %s\nwant: %s", c.sql, got, c.want)
		}
	}
}

func TestACatalogAsksRarelyAndNoticesAMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var catalog Catalog
		database := shopCatalog()
		uses := func(sql string) string {
			return describeUses(must.Get(catalog.Uses(t.Context(), schema.PostgreSQL, sql, database)))
		}

		const insert = "INSERT INTO prices VALUES (1)"
		for range 100 {
			uses(insert)
			uses("DELETE FROM prices")
		}
		database.add("insert", "prices", "SELECT audit()", "")
		<-time.After(2 * minEdition)

		// A query would keep this one from working.
		uses("SET TRANSACTION READ ONLY")
		if database.queries != 1 {
			t.Errorf("the catalog has asked %d times, want once", database.queries)
		}
		if got := uses(insert); got != "inserts prices; inserts log" {
			t.Errorf("after the migration, the statement %s", got)
		}
	})
}

func TestOnlyTheServersOwnWordsPostponeTheCatalog(t *testing.T) {
	for sql, want := range map[string]bool{
		"UPDATE shows SET sold = ROW_COUNT ()":           true,
		"INSERT INTO log VALUES (@@session.error_count)": true,
		"SELECT send_warning(7)":                         false,
		"SELECT error_count, row_count FROM diagnostics": false,
	} {
		if got := readsLastResult(schema.MariaDB, sql); got != want {
			t.Errorf("%s: %v, want %v", sql, got, want)
		}
	}
}
