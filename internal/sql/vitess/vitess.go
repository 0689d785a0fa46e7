// Package vitess has the facts about Vitess that the store, the queue table and the program share.
//
// Vitess speaks MySQL's protocol. It spreads a database, called a keyspace, over several MySQL
// servers, called shards. Clients connect to its proxy, vtgate. The name of their database is
// the session's target: with "shop", vtgate routes each statement by the keys in it; with
// "shop:-80", it sends every statement to the shard -80.
package vitess

import (
	"context"
	"database/sql"
	"regexp"
	"strings"
)

// OneShard makes vtgate roll a transaction back when it writes to a second shard. By default
// vtgate commits the shards one after the other, so a claim could be committed without its change.
const OneShard = "SET transaction_mode = 'single'"

// Columns selects the arguments of Recognise. VERSION() would often be that of a shard's MySQL.
const Columns = "@@version, @@version_comment, COALESCE(DATABASE(), '')"

// A Target says where the statements of a session go.
type Target struct {
	Keyspace string // "" if the session has named none
	Shard    string // "" if vtgate routes the statements
	Replica  bool   // they don't go to primaries
}

var (
	inVersion = regexp.MustCompile(`(?i)-(vitess|planetscale)`)
	inComment = regexp.MustCompile(`^Version: \S+.* \(Git revision `) // unlike the version, no flag changes it
)

// Recognise returns the session's target, or nil if the server is not Vitess.
func Recognise(version, comment, database string) *Target {
	if !inVersion.MatchString(version+" "+comment) && !inComment.MatchString(comment) {
		return nil
	}
	t := ParseTarget(database)
	return &t
}

// ParseTarget reads a result of DATABASE(), such as "shop", "shop:-80" or "shop/-80@primary".
// A range of keys, as in "shop[-80]", counts as the name of a shard.
func ParseTarget(database string) Target {
	name, tablet, _ := strings.Cut(database, "@")
	tablet, _, _ = strings.Cut(strings.ToLower(tablet), "|")
	t := Target{Keyspace: name, Replica: tablet != "" && tablet != "primary" && tablet != "master"}
	if i := strings.IndexAny(name, ":/["); i >= 0 {
		t.Keyspace, t.Shard = name[:i], strings.TrimLeft(name[i:], ":/")
	}
	return t
}

// Partial reports whether the target is one of several shards. The only shard of a keyspace is
// called "0" or "-".
func (t Target) Partial() bool { return t.Shard != "" && t.Shard != "0" && t.Shard != "-" }

// String returns the target as the name of a database.
func (t Target) String() string { return strings.TrimSuffix(t.Keyspace+":"+t.Shard, ":") }

// A Querier is a *sql.DB, a *sql.Conn or a *sql.Tx.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Find is Recognise for the server that answers q.
func Find(ctx context.Context, q Querier) (*Target, error) {
	var version, comment, database string
	err := q.QueryRowContext(ctx, "SELECT "+Columns).Scan(&version, &comment, &database)
	return Recognise(version, comment, database), err
}

// Shards returns the shards that serve a keyspace. The target of q must have no shard.
func Shards(ctx context.Context, q Querier, keyspace string) (shards []string, err error) {
	rows, err := q.QueryContext(ctx, "SHOW VITESS_SHARDS")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		if t := ParseTarget(name); t.Keyspace == keyspace {
			shards = append(shards, t.Shard)
		}
	}
	return shards, rows.Err()
}

// Fresh returns a query that sees all earlier commits. Outside of transactions, Vitess otherwise
// answers it with the result of an equal query that began earlier and still runs.
func Fresh(query string) string {
	return strings.Replace(query, "SELECT", "SELECT /*vt+ CONSOLIDATOR=disabled */", 1)
}
