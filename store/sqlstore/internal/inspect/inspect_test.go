package inspect

import (
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
)

// For each text: "refused", "fence" if it is sent with a fence, or "" if it is
// just sent.
func TestInspectMariaDB(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT 1":                                    "",
		"(SELECT 1) UNION (SELECT 2)":                 "",
		"INSERT INTO t VALUES ('COMMIT')":             "",
		"WITH a AS (SELECT 1) SELECT * FROM a":        "",
		"SET @x = 1":                                  "",
		"SET NAMES utf8mb4":                           "",
		"SET @x = 1, autocommit = 0":                  "refused",
		"SET SESSION autocommit=1":                    "refused",
		"SET @@autocommit = 1":                        "refused",
		"SET completion_type = 'CHAIN'":               "refused",
		"SET PASSWORD = ''":                           "refused",
		"SET STATEMENT max_statement_time=1 FOR DO 1": "fence",
		"CREATE TABLE t (n INT)":                      "refused",
		"CREATE TEMPORARY TABLE t (n INT)":            "fence",
		"DROP TEMPORARY TABLE t":                      "fence",
		"TRUNCATE t":                                  "refused",
		"LOCK TABLES t WRITE":                         "refused",
		"UNLOCK TABLES":                               "refused",
		"ANALYZE TABLE t":                             "refused",
		"ANALYZE FORMAT=JSON SELECT 1":                "fence",
		"LOAD INDEX INTO CACHE t":                     "refused",
		"XA START 'x'":                                "refused",
		"CALL p()":                                    "fence",
		"EXECUTE p":                                   "fence",
		"EXECUTE IMMEDIATE 'COMMIT'":                  "fence",
		"IF 1 THEN COMMIT; END IF":                    "refused",
		"BEGIN NOT ATOMIC COMMIT; END":                "refused",
		"SELECT 1; SELECT 2":                          "fence",
		"SELECT 1; COMMIT":                            "refused",
		"SELECT 1 /*! , 2 */":                         "fence",
		"/*!50000 COMMIT */":                          "refused",
		"SAVEPOINT a":                                 "",
		"SAVEPOINT a; UPDATE t SET n = 1":             "refused", // RELEASE of the fence would release a
		"SAVEPOINT a; CALL p()":                       "refused",
		"FROBNICATE":                                  "fence",
		"":                                            "",
	} {
		i := Text(schema.MariaDB, text)
		got := ""
		switch {
		case i.EndsTx != "" || i.Problem != "":
			got = "refused"
		case i.NeedsFence:
			got = "fence"
		}
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// The savepoint a is set before and after b. MariaDB then drops the first a.
func TestSavepointStack(t *testing.T) {
	for _, d := range []schema.Dialect{schema.PostgreSQL, schema.MariaDB, schema.SQLite} {
		s := Savepoints{Dialect: d}
		for _, name := range []string{"a", "b", "a"} {
			s.set(name)
		}
		s.release("a")
		if s.find("b") < 0 {
			t.Errorf("%v: RELEASE of a released b too: %q", d, s.names)
		}
		if got, want := s.find("a") >= 0, d != schema.MariaDB; got != want {
			t.Errorf("%v: a found: %v, want %v", d, got, want)
		}
		if got, want := s.find("B") >= 0, d != schema.PostgreSQL; got != want {
			t.Errorf("%v: B found: %v, want %v", d, got, want)
		}
		s.rollbackTo("b")
		if s.find("b") < 0 {
			t.Errorf("%v: ROLLBACK TO b released b", d)
		}
	}
}
