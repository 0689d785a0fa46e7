package sqlscan_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

func TestAccessOf(t *testing.T) {
	for want, texts := range map[sqlscan.Access][]string{
		sqlscan.Reads: {
			"-- name: Price :one\nSELECT price FROM prices WHERE sku = 'UPDATE'",
			"WITH p AS (SELECT 1) SELECT count(*), coalesce(max(n), 0) FROM p WHERE n IN (1, 2);",
			"(SELECT 1) UNION (SELECT 2)",
			"BEGIN READ ONLY",
			"START TRANSACTION READ ONLY",
			"WITH RECURSIVE up(n) AS (SELECT 1 UNION SELECT n + 1 FROM up WHERE n < 3) SELECT n FROM up",
			"SELECT md5('a'), shop.price(1), nextval('s') FROM generate_series(1, 3)",
			"SELECT n FROM t FOR UPDATE SKIP LOCKED",
			"WITH p AS (SELECT n FROM t FOR NO KEY UPDATE OF t) SELECT n FROM p",
			"WITH p AS (SELECT bool_or(update), r.into, delete FROM r) SELECT replace(a, 'b', 'c'), insert(a, 1, 2, 'c') FROM p",
			"SELECT n INTO @n FROM t",
			"EXPLAIN UPDATE t SET n = 1",
			"SET search_path = shop",
			"COMMIT",
			"price_of_sku",
		},
		sqlscan.MayWrite: {"", "BEGIN", "BEGIN READ WRITE"},
		sqlscan.Writes: {
			"INSERT INTO t VALUES (1) RETURNING n",
			"SELECT 1; TRUNCATE t",
			"WITH gone AS (DELETE FROM t RETURNING n) SELECT n FROM gone",
			"WITH p AS (SELECT 1) INSERT INTO t SELECT * FROM p",
			"SELECT n INTO copy FROM t",
			"/* a comment */ update t SET n = 1",
			`WITH p AS (SELECT 1) UPDATE "t" SET n = 1`,
			"WITH p AS MATERIALIZED (UPDATE t SET n = 1 RETURNING n) SELECT n FROM p",
			"REPLACE INTO t VALUES (1)",
			"CALL book(1)",
			"BEGIN; DELETE FROM t",
		},
	} {
		for _, text := range texts {
			for _, d := range []schema.Dialect{schema.PostgreSQL, schema.MariaDB} {
				if got := sqlscan.AccessOf(d, text); got != want {
					t.Errorf("%s, %q: got %d, want %d", d, text, got, want)
				}
			}
		}
	}
}
