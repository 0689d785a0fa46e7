package doctor

import (
	"database/sql"
	"errors"

	"github.com/yekbar-go/yekbar/internal/sql/dbserver"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// galera examines the cluster, if the server is a node of one. The store's own checks name
// the settings that it refuses.
func (e *examination) galera() {
	var on, status string
	var nodes int
	name := new(string)
	if err := e.SQL.QueryRowContext(e.ctx, dbserver.GaleraQuery).Scan(name, &on); err != nil && !errors.Is(err, sql.ErrNoRows) {
		e.failed("cluster", err)
	}
	if !dbserver.IsGalera(on) || !e.ask("cluster", []any{name, &status}, "SHOW STATUS LIKE 'wsrep_cluster_status'") ||
		!e.ask("cluster", []any{name, &nodes}, "SHOW STATUS LIKE 'wsrep_cluster_size'") {
		return
	}
	if status != "Primary" {
		e.add("cluster", Problem, "connect to another node, or repair the network between them", "this Galera node is cut off from the majority (%s), and takes no writes", status)
		return
	}
	e.judge(nodes < 3, "cluster", Warning, "run three nodes: with fewer, the crash of one stops the cluster", "Galera with %d %s", nodes, words.Form(nodes, "node", "nodes"))
	var tables sql.NullString
	if e.ask("cluster", []any{&tables}, `SELECT GROUP_CONCAT(TABLE_NAME ORDER BY TABLE_NAME SEPARATOR ', ')
		FROM information_schema.TABLES
		WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE = 'BASE TABLE' AND (ENGINE <> 'InnoDB' OR TABLE_NAME NOT IN (
			SELECT TABLE_NAME FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND INDEX_NAME = 'PRIMARY'))`) && tables.Valid {
		e.add("cluster", Warning, "if handlers change them, give them a primary key and ENGINE=InnoDB", "Galera doesn't replicate these tables reliably: %s", tables.String)
	}
}
