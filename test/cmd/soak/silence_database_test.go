//go:build linux

package main

import (
	"database/sql"
	"fmt"
	"net/url"

	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An engine has the steps and queries that differ between PostgreSQL and MariaDB.
type engine struct {
	start      func(*lab)
	switchOver func(*lab) // promotes the follower, and leaves a read-only server at the old address

	waitingCommits, waitingForStock string // these count sessions
}

var postgreSQL = engine{
	start:           startPostgreSQL,
	switchOver:      switchPostgreSQLOver,
	waitingCommits:  `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`,
	waitingForStock: `SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'UPDATE stock%'`,
}

var mariaDB = engine{
	start:           startMariaDB,
	switchOver:      switchMariaDBOver,
	waitingCommits:  `SELECT count(*) FROM information_schema.processlist WHERE info = 'COMMIT' AND time_ms > 100`,
	waitingForStock: `SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'UPDATE stock%'`,
}

func (l *lab) startDatabase() {
	l.engine = postgreSQL
	if l.driver == mariaDBDriver {
		l.engine = mariaDB
	}
	l.engine.start(l)
	l.exec(l.db, shopTable, `CREATE TABLE stock (sku int PRIMARY KEY, units int)`, `INSERT INTO stock VALUES (1, 0)`)
}

func (l *lab) promote() {
	l.endReplication()
	l.usePrimary(l.follower)
}

func (l *lab) usePrimary(server *servers.Server) {
	l.primary = server
	l.db = l.connect(server)
	l.store = sqlstore.New(l.db, dialectOf(l.driver), sqlstore.Config{})
}

func startPostgreSQL(l *lab) {
	l.usePrimary(servers.StartPostgreSQL(l.t, servers.Options{}))
	if l.standby {
		standby := servers.StartPostgreSQLStandby(l.t, l.primary, servers.Options{})
		l.follower = standby.Server
		l.endReplication = func() { standby.Promote(l.t) }
		l.exec(l.db, `ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`)
		l.until("the standby is synchronous", func() bool {
			return l.count(`SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'`) == 1
		})
	}

	l.shop.Database = l.publish(databaseName, l.primary.URL())
	if l.pooler {
		l.shop.Database = l.startPooler() + "&default_query_exec_mode=cache_describe"
	}
	if !l.bareURL {
		l.shop.Database += "&connect_timeout=5"
	}
}

// startPooler starts a PgBouncer that finds the primary by its name. It returns the URL for the shop.
func (l *lab) startPooler() string {
	settings := map[string]string{
		"default_pool_size":  "40", // for both replicas
		"server_login_retry": "15", // PgBouncer's default, which package servers shortens

		// With SCRAM, a PgBouncer on an overloaded machine spends all its time on logins that time out.
		"auth_type": "plain",
	}
	l.pgBouncer = servers.StartPgBouncer(l.t, servers.Options{Upstream: withName(databaseName, l.primary.URL()), Settings: settings})
	return l.publish(poolerName, l.pgBouncer.URL())
}

func switchPostgreSQLOver(l *lab) {
	check(l.t, l.primary.Stop())
	l.promote()
	rebuilt := servers.StartPostgreSQLStandby(l.t, l.primary, servers.Options{})
	l.network.Reassign(l.network.Lookup(databaseName), rebuilt.URL())
}

func startMariaDB(l *lab) {
	start := func(id string) *servers.Server {
		return servers.StartMariaDB(l.t, servers.Options{Settings: map[string]string{
			"server-id": id, "log-bin": "binlog", "binlog-format": "ROW", "rpl-semi-sync-slave-enabled": "ON",
		}})
	}
	l.usePrimary(start("1"))
	if l.standby {
		l.follower = start("2")
		l.replicateMariaDB()
	}

	// The shop needs a user of its own, because a superuser may write to a read-only server.
	l.exec(l.db, `CREATE USER shop`, `GRANT ALL ON yekbar.* TO shop`)
	l.publish(databaseName, l.primary.URL())
	l.shop.Database = "shop@tcp(" + databaseName + ":3306)/yekbar"
	if !l.bareURL {
		l.shop.Database += "?timeout=5s"
	}
}

// replicateMariaDB lets no COMMIT take effect before the follower has received it.
func (l *lab) replicateMariaDB() {
	primary, err := url.Parse(l.primary.URL())
	check(l.t, err)
	password, _ := primary.User.Password()
	follow := fmt.Sprintf(`CHANGE MASTER TO master_host = '127.0.0.1', master_port = %s, master_user = '%s', master_password = '%s'`,
		primary.Port(), primary.User.Username(), password)

	l.exec(l.db,
		`SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC`,
		`SET GLOBAL rpl_semi_sync_master_timeout = 3600000`,
		`SET GLOBAL rpl_semi_sync_master_enabled = ON`)
	follower := l.connect(l.follower)
	l.exec(follower, `SET GLOBAL read_only = ON`, follow, `START SLAVE`)

	// The thread that receives keeps running, because stopping it waits for a silent primary.
	l.endReplication = func() { l.exec(follower, `STOP SLAVE SQL_THREAD`, `SET GLOBAL read_only = OFF`) }
	l.t.Cleanup(func() { check(l.t, l.follower.Kill()) })
}

func switchMariaDBOver(l *lab) {
	l.exec(l.db, `SET GLOBAL read_only = ON`)
	var last string
	check(l.t, l.db.QueryRowContext(l.t.Context(), `SELECT @@gtid_binlog_pos`).Scan(&last))
	l.exec(l.connect(l.follower), `DO MASTER_GTID_WAIT('`+last+`', 60)`)
	l.promote()
}

// connect reaches a server directly, and not by an address that a fault may silence.
func (l *lab) connect(server *servers.Server) *sql.DB {
	driver, source := pgxDriver, server.URL()
	if l.driver == mariaDBDriver {
		config, err := servers.MariaDBConfig(source)
		check(l.t, err)
		driver, source = mariaDBDriver, config.FormatDSN()
	}
	db, err := openSQL(driver, source, 4)
	check(l.t, err)
	l.t.Cleanup(func() { db.Close() })
	return db
}

func (l *lab) exec(db *sql.DB, statements ...string) {
	l.t.Helper()
	for _, statement := range statements {
		_, err := db.ExecContext(l.t.Context(), statement)
		check(l.t, err)
	}
}

func (l *lab) count(query string) (n int) {
	l.t.Helper()
	check(l.t, l.db.QueryRowContext(l.t.Context(), query).Scan(&n))
	return n
}
