package hosted_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// wantRefused checks that the program names the reason, and makes no table.
func wantRefused(t *testing.T, url, reason string) {
	t.Helper()
	p := program{t, url}
	p.want(4, reason, "migrate")
	p.want(4, reason, "status")
	p.want(1, "problem server "+reason+".* → ", "doctor")
	if tables := column(t, open(t, url), "SELECT table_name FROM information_schema.tables WHERE table_name LIKE '%schema\\_version'"); tables != nil {
		t.Errorf("migrate has made %v", tables)
	}
}

func column(t *testing.T, db *sql.DB, query string) (values []string) {
	rows := must.Get(db.QueryContext(t.Context(), query))
	defer rows.Close()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			t.Fatal(err)
		}
		values = append(values, value)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return values
}

// These servers are imitated: MariaDB is started with their version, and PostgreSQL gets their
// functions. The stores' own tests imitate more of them.
func TestTheProgramNamesImitatedServers(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	start := func(version string) string {
		return servers.StartMariaDB(t, servers.Options{Settings: map[string]string{"version": version}}).URL()
	}
	wantRefused(t, start("10.9.8-MariaDB"), "MariaDB 10.9.8 is too old")
	wantRefused(t, start("8.0.11-TiDB-v8.5.6"), "TiDB is not supported")
	program{t, start("8.0.40-OceanBase")}.want(0, "warning server OceanBase is not tested", "doctor")

	url := servers.PostgreSQL(t)
	execute(t, open(t, url), "CREATE FUNCTION public.version() RETURNS text LANGUAGE sql AS 'SELECT text ''CockroachDB CCL v24.1.0'''",
		"CREATE FUNCTION public.aurora_version() RETURNS text LANGUAGE sql AS 'SELECT text ''16.4.0'''")
	wantRefused(t, url+"&search_path=public,pg_catalog", "CockroachDB is not supported")
	program{t, url}.want(1, "ok durability Aurora keeps commits", "doctor") // the test server has fsync off
}

// The plugin is real. The group is set up, but not started. The oldest MySQL of conda-forge
// doesn't find its plugins.
func TestGroupReplicationNeedsOnePrimary(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	url := servers.StartMySQL(t, servers.Options{Version: servers.Newest, Settings: map[string]string{
		"plugin-load-add":                       "group_replication.so",
		"group-replication-start-on-boot":       "OFF",
		"group-replication-group-name":          "5e7b0a2c-3c1d-4f6e-9a8b-7c6d5e4f3a2b",
		"group-replication-single-primary-mode": "OFF",
	}}).URL()
	wantRefused(t, url, "MySQL Group Replication with several primaries is not supported")
	execute(t, open(t, url), "SET GLOBAL group_replication_single_primary_mode = ON")
	program{t, url}.want(0, "migrated the tables", "migrate")
}

// The program refuses options that look like a misspelt password or option for TLS. No setting
// of a real server's session may be among them.
func TestEverySettingOfASessionCanBeAnOption(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	accept := func(place string, names []string) {
		if len(names) < 100 {
			t.Fatalf("%s has only these settings: %v", place, names)
		}
		program{t, place + "?" + strings.Join(names, "=1&") + "=1"}.want(0, "CREATE TABLE", "migrate", "--print")
	}
	accept("postgres://127.0.0.1/shop", column(t, open(t, servers.PostgreSQL(t)), "SELECT name FROM pg_settings WHERE context ~ 'user|backend'"))
	accept("mysql://127.0.0.1/shop", column(t, open(t, servers.MariaDB(t)),
		"SELECT LOWER(VARIABLE_NAME) FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE LIKE 'SESSION%' AND READ_ONLY = 'NO'"))
	accept("mysql://127.0.0.1/shop", column(t, open(t, servers.MySQL(t)), "SELECT DISTINCT VARIABLE_NAME FROM performance_schema.variables_by_thread"))
}
