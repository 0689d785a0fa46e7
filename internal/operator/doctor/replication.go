package doctor

import (
	"database/sql"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A replica is a row of pg_stat_replication.
type replica struct {
	name     string
	physical bool // logical replication is no standby, but COMMIT may wait for it
	// ready: it can confirm commits. Without pg_read_all_stats that is unknown, and assumed.
	ready bool
}

// replication says what a failover of PostgreSQL would lose. commit is synchronous_commit.
func (e *examination) replication(commit string) {
	var setting string
	if !e.ask("replication", []any{&setting}, "SELECT current_setting('synchronous_standby_names')") {
		return
	}
	replicas, err := e.replicas()
	if err != nil {
		e.failed("replication", err)
		return
	}
	e.judgeReplication(setting, commit, replicas)
}

func (e *examination) replicas() (all []replica, err error) {
	rows, err := e.SQL.QueryContext(e.ctx, `SELECT r.application_name, a.datid IS NULL,
			coalesce(r.state IN ('streaming', 'stopping') AND r.sync_state <> 'async', true)
		FROM pg_catalog.pg_stat_replication r JOIN pg_catalog.pg_stat_activity a USING (pid)`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var r replica
		var name sql.NullString
		if err := rows.Scan(&name, &r.physical, &r.ready); err != nil {
			return nil, err
		}
		r.name = name.String
		all = append(all, r)
	}
	return all, rows.Err()
}

func (e *examination) judgeReplication(setting, commit string, replicas []replica) {
	needed, names := parseStandbyNames(setting)
	ready := 0
	for _, r := range replicas {
		if r.ready && slices.ContainsFunc(names, func(name string) bool { return name == "*" || strings.EqualFold(name, r.name) }) {
			ready++
		}
	}
	standbys := words.Form(needed, "a standby", strconv.Itoa(needed)+" standbys")
	switch {
	case len(names) == 0 && !slices.ContainsFunc(replicas, func(r replica) bool { return r.physical }): // one server
	case len(names) == 0:
		e.add("replication", Warning, "set synchronous_standby_names, or be ready to run yekbar recover after a failover",
			"the standbys are asynchronous: a failover can lose acknowledged messages")
	case commit == "local":
		e.add("replication", Warning, "set synchronous_commit to on for this role or database",
			"synchronous_commit is %s, so COMMIT doesn't wait for the standby: a failover can lose acknowledged messages", commit)
	case ready == 0:
		e.add("replication", Problem, "start the standby, or check its application_name",
			"COMMIT needs %s, and none is connected that matches synchronous_standby_names (%s): no message can be applied", standbys, setting)
	case ready < needed:
		e.add("replication", Problem, "start the other standbys, or check their application_name",
			"COMMIT needs %s (%s), and has only %d: no message can be applied", standbys, setting, ready)
	default:
		e.ok("replication", "COMMIT waits for %s (%s)", standbys, setting)
	}
}

var (
	standbyCount = regexp.MustCompile(`(?i)^\s*(?:(?:any|first)\s+)?(\d+)\s*\(`)
	standbyName  = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,()"]+`)
)

// parseStandbyNames reads synchronous_standby_names, which the server has checked. Its
// forms are "a, b", which needs one standby, "2 (a, b)", "FIRST 2 (a, b)" and "ANY 2 (a, b)".
func parseStandbyNames(setting string) (needed int, names []string) {
	needed = 1
	if m := standbyCount.FindStringSubmatch(setting); m != nil {
		needed, _ = strconv.Atoi(m[1]) // it has only digits
		setting = setting[len(m[0]):]
	}
	for _, name := range standbyName.FindAllString(setting, -1) {
		if name[0] == '"' {
			name = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
		}
		names = append(names, name)
	}
	return needed, names
}
