package sqlscan

import (
	"slices"
	"testing"
)

func TestLocals(t *testing.T) {
	tenant := []Local{{Setting: "app.tenant"}}
	for sql, want := range map[string][]Local{
		`SET LOCAL app.tenant = 'a'`:                                                  tenant,
		`/* x */ set local "app.tenant" to default;`:                                  tenant,
		`SELECT 1;; SET LOCAL App . Tenant TO 1; SET LOCAL ROLE web`:                  {{Setting: "app.tenant"}, {Setting: "role"}},
		`SET LOCAL TIME ZONE 'UTC'`:                                                   {{Setting: "timezone"}},
		`SET LOCAL SESSION AUTHORIZATION web`:                                         {{Setting: "role"}, {Setting: "session_authorization"}},
		`SELECT pg_catalog.set_config('app.tenant', f(1, ARRAY[2, 3]), TRUE)`:         tenant,
		`SELECT set_config($1::text, ')', $2)`:                                        tenant,
		`SELECT set_config('app.' || $1, 'a', true)`:                                  {{}},
		`SELECT set_config($9, 'a', true)`:                                            {{}},
		`CREATE TEMP TABLE Staged (n int) ON COMMIT DROP`:                             {{Table: `pg_temp."staged"`, Drop: true}},
		`CREATE TABLE IF NOT EXISTS pg_temp."A""b" ON COMMIT DELETE ROWS AS SELECT 1`: {{Table: `pg_temp."A""b"`}},
		`DO $$ BEGIN IF true THEN SET LOCAL app.tenant = 1; END IF; END $$`:           tenant,
		`SELECT Auth.Log_In($1); CALL "Stage"()`:                                      {{Function: "log_in"}, {Function: "Stage"}},

		`SELECT count(*) FROM notes; UPDATE notes SET local = 1; SELECT a.`: nil,
		`SET app.tenant = 'local'`:        nil,
		`SET LOCAL TRANSACTION READ ONLY`: nil,
		`SELECT set_config('a.b', 'c', false), set_config($1, 'c', $3), set_config(k, 'c', 'f')`: nil,
		`CREATE TEMP TABLE kept (n int) ON COMMIT PRESERVE ROWS`:                                 nil,
		`INSERT INTO notes VALUES ('; SET LOCAL a.b = 1; SELECT set_config(k, v, true)')`:        nil,
		`INSERT INTO notes VALUES ('\', '; CREATE TEMP TABLE t () ON COMMIT DROP; --')`:          nil,
		`SET LOCAL`:           nil,
		`SELECT set_config(1`: nil,
	} {
		if got := Locals(sql, []any{"app.tenant", true, false}); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", sql, got, want)
		}
	}
}

func FuzzLocals(f *testing.F) {
	f.Add(`SELECT a.b(set_config($1::text, 'c', false)); DO 'BEGIN CREATE TEMP TABLE a.b () ON COMMIT DROP; SET LOCAL a.b'`)
	f.Fuzz(func(_ *testing.T, sql string) { Locals(sql, []any{"a"}) })
}
