package upkeep_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// followOn tries the rows one after the other, in a server that belongs to the test.
func followOn(t *testing.T, kind string, server *servers.Server, rows []advice) {
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) { row.try(newSite(t, kind, driverOf(t, kind).On(server.NewDatabase))) })
	}
}

func setSystem(setting string) step {
	return run("ALTER SYSTEM SET " + setting + "; SELECT pg_reload_conf()")
}

func setForDatabase(setting string) step {
	return func(s *site) { s.exec("ALTER DATABASE " + s.value("SELECT current_database()") + " SET " + setting) }
}

// option adds an option to the shop's URL.
func option(text string) step {
	return func(s *site) {
		separator := "?"
		if strings.Contains(s.dsn, "?") {
			separator = "&"
		}
		s.dsn += separator + text
	}
}

func removeLastOption(s *site) { s.dsn = s.dsn[:strings.LastIndexAny(s.dsn, "?&")] }

func editURL(from, to string) step {
	return func(s *site) { s.dsn = strings.Replace(s.dsn, from, to, 1) }
}

func leaveTransactionOpen(s *site) {
	tx := must.Get(s.driver.Open(s, s.dsn, false).BeginTx(s.Context(), nil))
	must.Get(tx.ExecContext(s.Context(), "INSERT INTO sales VALUES ('forgotten')"))
}

// endOldTransaction runs doctor's SQL. Only when the finding has gone, it sets the clock back.
func endOldTransaction(s *site) {
	s.runPrintedSQL(s.awaitDoctor("end it: ", true))
	s.awaitDoctor("end it: ", false)
	removeLastOption(s)
}

// clockAhead sets the clock of the shop's sessions on MariaDB ten minutes ahead.
func clockAhead(s *site) { option(fmt.Sprint("timestamp=", time.Now().Unix()+600))(s) }

func TestAdviceAboutTheConnection(t *testing.T) {
	followAll(t, []advice{
		{name: "the password", on: onServers, cause: editURL("@", "typo@"), doctor: "refuses the user or the password", follow: editURL("typo@", "@")},
		{name: "an option", on: onServers, cause: option("typo=1"), doctor: "correct its name, or remove it", follow: removeLastOption},
		{name: "the database", on: []string{"pgxstore"}, cause: option("dbname=typo"), doctor: "the server has no such database", follow: removeLastOption},
		{name: "the clock", on: onMariaDB, cause: clockAhead, doctor: "run NTP on both machines", follow: removeLastOption},
	})
}

func TestAdviceAboutPostgreSQL(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	primary := servers.StartPostgreSQL(t, servers.Options{Fsync: true})
	followOn(t, "pgxstore", primary, []advice{
		{name: "fsync", cause: setSystem("fsync = off"), doctor: "set both to on", follow: setSystem("fsync = on")},
		{name: "full pages", cause: setSystem("full_page_writes = off"), doctor: "set both to on", follow: setSystem("full_page_writes = on")},
		{
			name: "isolation", cause: setForDatabase("default_transaction_isolation = serializable"),
			doctor: "pgxstore's handlers use it unless Config.Isolation is set", follow: setForDatabase("default_transaction_isolation = 'read committed'"),
		},
		{
			name: "an old transaction", doctor: "end it: SELECT pg_terminate_backend",
			cause: func(s *site) {
				leaveTransactionOpen(s)
				// With this path, doctor's clock is ten minutes ahead.
				s.exec("CREATE FUNCTION clock_timestamp() RETURNS timestamptz LANGUAGE sql AS $$SELECT now() + '10 min'$$")
				option("search_path=public,pg_catalog")(s)
			},
			follow: endOldTransaction,
		},
		{
			name: "a stopped server", cause: func(s *site) { must.Succeed(s, primary.Stop()) }, doctor: "start the server",
			follow: func(s *site) {
				must.Succeed(s, primary.Restart())
				await.Success(s, s.admin.Ping)
			},
		},
	})

	pooler := servers.StartPgBouncer(t, servers.Options{Upstream: primary.URL()})
	followOn(t, "pgxstore", primary, []advice{{
		name: "a pooler", cause: editURL(hostOf(primary), hostOf(pooler)),
		refusal: "set default_query_exec_mode=cache_describe", follow: option("default_query_exec_mode=cache_describe"),
	}})

	// After the second of these rows, the standby is synchronous.
	standby := servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	followOn(t, "pgxstore", primary, []advice{
		{
			name: "connected to the standby", refusal: "connect to the primary (target_session_attrs=read-write)",
			cause: func(s *site) {
				standby.CatchUp(s)
				editURL(hostOf(primary), hostOf(standby.Server)+","+hostOf(primary))(s)
			},
			follow: option("target_session_attrs=read-write"),
		},
		{
			name: "an asynchronous standby", cause: setSystem("synchronous_standby_names = ''"),
			doctor: "set synchronous_standby_names, or be ready to run yekbar recover", follow: setSystem("synchronous_standby_names = '*'"),
		},
		{name: "local commits", cause: setForDatabase("synchronous_commit = local"), doctor: "doesn't wait for the standby", follow: setForDatabase("synchronous_commit = on")},
		{
			name: "a stopped standby", cause: func(s *site) { must.Succeed(s, standby.Stop()) },
			doctor: "start the standby", follow: func(s *site) { must.Succeed(s, standby.Restart()) },
		},
	})
}

func hostOf(server *servers.Server) string { return must.Get(url.Parse(server.URL())).Host }

func TestAdviceAboutMariaDB(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	set := func(setting string) step { return run("SET GLOBAL " + setting) }
	rows := []advice{
		{name: "read-only", cause: set("read_only = ON"), refusal: "read_only is on: connect to the primary", follow: set("read_only = OFF")},
		{name: "not strict", cause: set("sql_mode = ''"), refusal: "add STRICT_TRANS_TABLES", follow: set("sql_mode = 'STRICT_TRANS_TABLES'")},
		{name: "not strict, the other way", cause: set("sql_mode = ''"), refusal: "or STRICT_ALL_TABLES", follow: set("sql_mode = 'STRICT_ALL_TABLES'")},
		{
			name: "small packets", cause: set("max_allowed_packet = 16384"),
			refusal: fmt.Sprint("set it to at least ", sqlsize.MinPacket), follow: set(fmt.Sprint("max_allowed_packet = ", sqlsize.MinPacket)),
		},
		{name: "isolation", cause: set("TRANSACTION ISOLATION LEVEL READ UNCOMMITTED"), doctor: "set it to READ-COMMITTED", follow: set("TRANSACTION ISOLATION LEVEL READ COMMITTED")},
		{name: "the log", cause: set("innodb_flush_log_at_trx_commit = 2"), doctor: "set it to 1: a crash", follow: set("innodb_flush_log_at_trx_commit = 1")},
		{
			name: "the log in memory", cause: set("innodb_flush_log_at_trx_commit = 0"),
			refusal: "run SET GLOBAL innodb_flush_log_at_trx_commit = 1", follow: set("innodb_flush_log_at_trx_commit = 1"),
		},
		{name: "the binary log", cause: set("sync_binlog = 0"), doctor: "set it to 1: a power cut", follow: set("sync_binlog = 1")},
		{
			name: "an old transaction", doctor: "end it: KILL",
			cause: func(s *site) {
				leaveTransactionOpen(s)
				clockAhead(s)
			},
			follow: endOldTransaction,
		},
	}

	for _, kind := range onMariaDB {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			followOn(t, kind, driverOf(t, kind).Start(t, servers.Options{Settings: map[string]string{"log-bin": "binlog"}}), rows)
		})
	}
}

func TestAdviceAboutGalera(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	nodes := servers.StartGalera(t, servers.Options{})
	provider := func(setting string) step { return run("SET GLOBAL wsrep_provider_options = '" + setting + "'") }
	followOn(t, "mysql", nodes[0], []advice{
		{name: "no replication", cause: option("wsrep_on=OFF"), refusal: "remove that setting", follow: removeLastOption},
		{name: "split brain", cause: provider("pc.ignore_sb=true"), refusal: "set it to false", follow: provider("pc.ignore_sb=false")},
		{
			name: "a table without a key", cause: run("CREATE TABLE notes (n INT)"), doctor: "give them a primary key",
			follow: run("ALTER TABLE notes ADD PRIMARY KEY (n); ALTER TABLE sales ADD n SERIAL PRIMARY KEY"),
		},
		{name: "emptied lanes", cause: run("TRUNCATE {outbox_lanes}; TRUNCATE {outbox_locks}"), doctor: rowsAreMissing, follow: migrate},
		{
			name: "two nodes", cause: func(s *site) { must.Succeed(s, nodes[2].Stop()) },
			doctor: "run three nodes", follow: func(s *site) { must.Succeed(s, nodes[2].Restart()) },
		},
	})
}
