// Package dbserver finds out which database server answers on a connection, and whether
// Yekbar accepts it. Many servers speak the protocol of PostgreSQL or MySQL, but have
// other locks, keys or transactions. Both stores and the program ask here.
package dbserver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/vitess"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Server describes the server that Identify has asked.
type Server struct {
	// Name is the product, such as "PostgreSQL" or "TiDB".
	Name string
	// Refusal says why Yekbar doesn't run on this server, and Mend what to do. Both are ""
	// if it does.
	Refusal, Mend string
	// Doubt says when a guarantee doesn't hold on a server that is not refused.
	Doubt string
	// Vitess is nil on other servers.
	Vitess *vitess.Target
}

// A lookalike is a server that speaks the protocol of another one.
type lookalike struct {
	name string
	// version matches version(). With MySQL's protocol, @@version_comment follows it.
	version *regexp.Regexp
	// unless is a statement that this server can't execute. Only a row whose pattern may
	// match other servers has one.
	unless         string
	refusal, doubt string
}

const noTransactionIDs = "it has no transaction IDs (pg_current_xact_id), with which Yekbar proves that a claim and its change are one transaction"

// likePostgreSQL and likeMySQL refuse a server only for a reason that its makers state.
// docs/reference/databases.md has the same servers. The tests only imitate their answers.
var (
	likePostgreSQL = []lookalike{
		{name: "CockroachDB", version: regexp.MustCompile(`^CockroachDB`), refusal: noTransactionIDs},
		{name: "YugabyteDB", version: regexp.MustCompile(`-YB-`), refusal: noTransactionIDs},
		{
			name: "Amazon Redshift", version: regexp.MustCompile(`, Redshift `),
			refusal: "it doesn't enforce primary keys, so nothing keeps a message from being applied twice",
		},
		{ // PostgreSQL itself also names its platform and compiler
			name: "Aurora DSQL or Spanner's PGAdapter", version: regexp.MustCompile(`^PostgreSQL [0-9.]+$`),
			unless:  "SELECT pg_try_advisory_xact_lock_shared(0)",
			refusal: "it has no advisory locks, which migrations and claims take",
		},
	}
	likeMySQL = []lookalike{
		{
			name: "TiDB", version: regexp.MustCompile(`-TiDB-`),
			refusal: "it takes no lock for FOR UPDATE SKIP LOCKED, so two workers or relays can take the same row",
		},
		{
			name: "Dolt", version: regexp.MustCompile(` Dolt$`),
			refusal: "it has no row locks, and merges transactions that run at the same time, so updates can be lost",
		},
		{
			name: "SingleStore", version: regexp.MustCompile(`SingleStore|MemSQL`),
			refusal: "it can't roll back to a savepoint, which undoes a part of a transaction",
		},
		{name: "OceanBase", version: regexp.MustCompile(`OceanBase`), doubt: "nobody has compared its locks with those of InnoDB"},
	}
)

// oldest has the oldest version of each product that Yekbar accepts, and what older ones lack.
var oldest = map[string]struct{ version, needed string }{
	"PostgreSQL": {"13", "pg_current_xact_id"},
	"MariaDB":    {"10.10", "RANDOM_BYTES"},
	"MySQL":      {"8.0.13", "expressions as defaults of columns"},
	"SQLite":     {"3.37", "STRICT tables"},
}

// A Querier is a *sql.DB or a *sql.Conn.
type Querier = vitess.Querier

// Identify asks the server that speaks a dialect. It needs no right.
func Identify(ctx context.Context, q Querier, d schema.Dialect) (Server, error) {
	if d == schema.MariaDB {
		return identifyMySQL(ctx, q)
	}
	// Spanner's PGAdapter answers version() only in a query that has nothing else.
	product, query, lookalikes := "PostgreSQL", "SELECT version()", likePostgreSQL
	if d == schema.SQLite {
		product, query, lookalikes = "SQLite", "SELECT sqlite_version()", nil
	}
	var version string
	if err := q.QueryRowContext(ctx, query).Scan(&version); err != nil {
		return Server{}, err
	}
	return judge(ctx, q, product, lookalikes, version), nil
}

func identifyMySQL(ctx context.Context, q Querier) (Server, error) {
	version, err := ReadVersion(ctx, q)
	if err != nil {
		return Server{}, err
	}

	product := "MySQL"
	if IsMariaDB(version.Text) {
		product = "MariaDB"
	}
	s := judge(ctx, q, product, likeMySQL, version.Text+" "+version.Comment)
	if s.Name != "MySQL" || s.Refusal != "" {
		return s, nil
	}

	if version.Vitess != nil {
		return judgeVitess(ctx, q, version.Vitess)
	}

	several, err := severalPrimaries(ctx, q)
	if several {
		s.Refusal = "MySQL Group Replication with several primaries is not supported: a lock doesn't reach the other primaries, so messages of one ordering key can change their order"
		s.Mend = "run the group with one primary (group_replication_switch_to_single_primary_mode)"
	}
	return s, err
}

// judgeVitess accepts a target that is the primary of one shard.
func judgeVitess(ctx context.Context, q Querier, t *vitess.Target) (Server, error) {
	s := Server{Name: "Vitess", Vitess: t}
	switch {
	case t.Replica:
		s.Refusal = "this session of Vitess reads from replicas, which may lack a claim"
		s.Mend = "end the database's name with @primary"
	case t.Shard == "":
		shards, err := vitess.Shards(ctx, q, t.Keyspace)
		if len(shards) > 1 {
			s.Refusal = fmt.Sprintf("the keyspace %s of Vitess has the shards %s, and a claim must be on the shard of its change", t.Keyspace, strings.Join(shards, ", "))
			s.Mend = fmt.Sprintf("give each shard its own tables and workers, and name it as the database, as in %s:%s", t.Keyspace, shards[0])
		}
		return s, err
	}
	return s, nil
}

var versionNumber = regexp.MustCompile(`^(?:PostgreSQL )?(\d+(?:\.\d+)*)`)

// judge looks a version up. product is the server if it is none of the lookalikes.
func judge(ctx context.Context, q Querier, product string, lookalikes []lookalike, version string) Server {
	s := Server{Name: product}
	for _, l := range lookalikes {
		if !l.version.MatchString(version) || (l.unless != "" && q.QueryRowContext(ctx, l.unless).Scan(new(any)) == nil) {
			continue
		}
		if l.refusal != "" {
			return Server{Name: l.name, Refusal: l.name + " is not supported: " + l.refusal, Mend: "use PostgreSQL, MariaDB or MySQL"}
		}
		s = Server{Name: l.name, Doubt: l.doubt}
	}
	m, least := versionNumber.FindStringSubmatch(version), oldest[product]
	if m != nil && slices.Compare(numbers(m[1]), numbers(least.version)) < 0 {
		s.Refusal = fmt.Sprintf("%s %s is too old: it lacks %s", product, m[1], least.needed)
		if s.Name != product {
			s.Refusal = fmt.Sprintf("%s is not supported: it answers as %s %s, which is too old", s.Name, product, m[1])
		}
		s.Mend = fmt.Sprintf("use %s %s or newer", product, least.version)
	}
	return s
}

// numbers returns the first three parts of a version such as 10.11. Missing parts are 0.
func numbers(version string) []int {
	n := make([]int, 3)
	for i := range n {
		var part string
		part, version, _ = strings.Cut(version, ".")
		n[i], _ = strconv.Atoi(part)
	}
	return n
}

// GaleraQuery finds out whether the server is a node of a Galera cluster. It has no row on a
// server that was built without Galera. Otherwise pass the value of its first row to IsGalera.
//
// The rows are sorted by name. So the first is wsrep_on, except on Percona XtraDB Cluster,
// which has that variable only in the session.
const GaleraQuery = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('wsrep_on', 'wsrep_provider')"

// IsGalera reports whether a value of GaleraQuery is that of a node.
func IsGalera(value string) bool { return value != "OFF" && value != "none" && value != "" }

// severalPrimaries reports whether the server is set up for a group in which every member
// takes writes. It asks with SHOW, which needs no right and also works without the plugin.
func severalPrimaries(ctx context.Context, q Querier) (bool, error) {
	for _, condition := range []string{
		"Variable_name = 'group_replication_single_primary_mode' AND Value = 'OFF'",
		"Variable_name = 'group_replication_group_name' AND Value <> ''",
	} {
		err := q.QueryRowContext(ctx, "SHOW GLOBAL VARIABLES WHERE "+condition).Scan(new(any), new(any))
		if errors.Is(err, sql.ErrNoRows) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}
