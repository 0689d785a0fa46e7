package storetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// SQL sets the functions of an Instance for a store that speaks SQL. It creates
// the handler's tables and has a statement for each function. SQLite needs
// foreign keys to be switched on, MariaDB the right to create a procedure.
type SQL[Tx any] struct {
	Dialect string // "postgresql", "mariadb" or "sqlite"
	// Prefix is put before the names of the handler's tables, quoted as needed.
	// Example: `"s1".`
	Prefix string
	// Table returns the name of one of the store's own tables (a constant of the
	// package schema), qualified and quoted as needed.
	Table func(table string) string

	// Exec executes one statement without parameters in tx.
	Exec func(ctx context.Context, tx Tx, sql string) error
	// Outside executes one statement outside of any transaction.
	Outside func(ctx context.Context, sql string) error
	// Number executes a query outside of any transaction and returns its one
	// number.
	Number func(ctx context.Context, sql string) (int, error)
}

// Fill creates the handler's tables and sets the functions of i. It does not set
// Store, Begin, Savepoint and Blocked, and it adds to Ends.
func (s SQL[Tx]) Fill(t testing.TB, i *Instance[Tx]) {
	t.Helper()
	for _, ddl := range s.tables() {
		if err := s.Outside(t.Context(), ddl); err != nil {
			t.Fatalf("storetest: create the handler's tables with %s: %v", ddl, err)
		}
	}
	counters := s.Prefix + "storetest_counters"
	i.Exec = s.Exec
	i.Add = func(ctx context.Context, tx Tx, key string, n int) error {
		return s.Exec(ctx, tx, s.upsert(quote(key), fmt.Sprint(n)))
	}
	i.Insert = func(ctx context.Context, tx Tx, key string) error {
		return s.Exec(ctx, tx, "INSERT INTO "+counters+" (name, n) VALUES ("+quote(key)+", 1)")
	}
	i.Read = func(ctx context.Context, key string) (int, error) {
		return s.Number(ctx, "SELECT COALESCE(MAX(n), 0) FROM "+counters+" WHERE name = "+quote(key))
	}
	i.Claims = s.count(schema.ProcessedMessages)
	i.Held = s.count(schema.HeldMessages)
	i.Later = func(ctx context.Context, d time.Duration) error {
		if i.Linked != nil { // other stores may lack the table
			if err := s.Outside(ctx, "UPDATE "+s.Table(schema.MessageLinks)+" SET added_at = "+sqltext.Earlier(schema.Dialect(s.Dialect), "added_at", d)); err != nil {
				return fmt.Errorf("storetest: move the times of links: %w", err)
			}
		}
		return s.later(ctx, d)
	}
	p := s.placeholder
	i.Statements = &Statements{
		Add: func(key string, n int) yekbar.Statement {
			return yekbar.Statement{SQL: s.upsert(p(1), p(2)), Args: []any{key, n}}
		},
		Update: func(key string, n int) yekbar.Statement {
			return yekbar.Statement{SQL: "UPDATE " + counters + " SET n = n + " + p(1) + " WHERE name = " + p(2), Args: []any{n, key}}
		},
		Insert: func(key string) yekbar.Statement {
			return yekbar.Statement{SQL: "INSERT INTO " + counters + " (name, n) VALUES (" + p(1) + ", 1)", Args: []any{key}}
		},
	}
	if s.Dialect == "mariadb" {
		if i.Ends == nil {
			i.Ends = map[string]func(context.Context, Tx) error{}
		}
		i.Ends["CALL of a procedure that commits"] = func(ctx context.Context, tx Tx) error {
			return s.Exec(ctx, tx, "CALL "+s.Prefix+"storetest_commit()")
		}
	}
	i.Missing = func(ctx context.Context, tx Tx) error {
		return s.Exec(ctx, tx, "UPDATE "+s.Prefix+"storetest_missing SET n = 1")
	}
	i.Spoil = func(ctx context.Context) error { return s.Outside(ctx, s.refuseAll(s.Table(schema.Results))) }
	i.Violations = map[string]func(context.Context, Tx) error{}
	for name, stmts := range s.violations() {
		i.Violations[name] = func(ctx context.Context, tx Tx) error {
			for _, stmt := range stmts {
				if err := s.Exec(ctx, tx, stmt); err != nil {
					return err
				}
			}
			return nil
		}
	}
}

func (s SQL[Tx]) tables() []string {
	name := "name VARCHAR(200) NOT NULL"
	engine, deferrable := "", " DEFERRABLE INITIALLY DEFERRED"
	if s.Dialect == "mariadb" {
		engine, deferrable = " ENGINE=InnoDB", ""
	}
	key := "FOREIGN KEY (name) REFERENCES " + s.Prefix + "storetest_counters (name)"
	ts := []string{
		"CREATE TABLE " + s.Prefix + "storetest_counters (" + name + " PRIMARY KEY, n BIGINT NOT NULL, CHECK (n < 1000000))" + engine,
		"CREATE TABLE " + s.Prefix + "storetest_children (" + name + " PRIMARY KEY, " + key + ")" + engine,
	}
	switch s.Dialect {
	case "postgresql":
		ts = append(ts, "CREATE TABLE "+s.Prefix+"storetest_slots (n BIGINT UNIQUE"+deferrable+")")
	case "mariadb":
		ts = append(ts, "CREATE PROCEDURE "+s.Prefix+"storetest_commit() COMMIT")
	}
	if deferrable != "" {
		ts = append(ts, "CREATE TABLE "+s.Prefix+"storetest_orphans ("+name+", "+key+deferrable+")")
	}
	return ts
}

// refuseAll returns a statement after which a table refuses every row.
func (s SQL[Tx]) refuseAll(table string) string {
	if s.Dialect == "sqlite" {
		return "CREATE TRIGGER storetest_refuse BEFORE INSERT ON " + strings.TrimPrefix(table, `"main".`) + " BEGIN SELECT RAISE(ABORT, 'refused'); END"
	}
	return "ALTER TABLE " + table + " ADD CONSTRAINT storetest_refuse CHECK (result IS NULL)"
}

// violations returns lists of statements. The last statement of each violates the
// constraint that the key describes.
func (s SQL[Tx]) violations() map[string][]string {
	insert := func(table, values string) string {
		return "INSERT INTO " + s.Prefix + table + " VALUES (" + values + ")"
	}
	lookalike := quote("suite-v-1' for key 'PRIMARY") // as in MariaDB's error for a duplicate claim
	vs := map[string][]string{
		"foreign key": {insert("storetest_children", "'nobody'")},
		"not null":    {insert("storetest_counters", "'null', NULL")},
		"check":       {insert("storetest_counters", "'check', 1000000")},
		"unique, with an error text like a duplicate claim's": {
			insert("storetest_counters", lookalike+", 1"), insert("storetest_counters", lookalike+", 1"),
		},
	}
	if s.Dialect != "mariadb" {
		vs["foreign key, at COMMIT"] = []string{insert("storetest_orphans", "'nobody'")}
	}
	if s.Dialect == "postgresql" {
		vs["unique, at COMMIT"] = []string{insert("storetest_slots", "1"), insert("storetest_slots", "1")}
	}
	return vs
}

func (s SQL[Tx]) upsert(key, n string) string {
	into := "INSERT INTO " + s.Prefix + "storetest_counters"
	if s.Dialect == "mariadb" {
		return into + " (name, n) VALUES (" + key + ", " + n + ") ON DUPLICATE KEY UPDATE n = n + VALUES(n)"
	}
	return into + " AS c (name, n) VALUES (" + key + ", " + n + ") ON CONFLICT (name) DO UPDATE SET n = c.n + excluded.n"
}

func (s SQL[Tx]) placeholder(n int) string {
	if s.Dialect == "postgresql" {
		return fmt.Sprintf("$%d", n)
	}
	return "?"
}

func (s SQL[Tx]) count(table string) func(context.Context) (int, error) {
	return func(ctx context.Context) (int, error) {
		return s.Number(ctx, "SELECT COUNT(*) FROM "+s.Table(table))
	}
}

// times has the columns with times of the database's clock, by table.
var times = map[string][]string{
	schema.ProcessedMessages: {"processed_at"},
	schema.HeldMessages:      {"due_at", "held_at"},
	schema.Attempts:          {"started_at", "start_until", "changed_at"},
	schema.Consumers:         {"first_seen", "watermark", "watermark_called_at", "published_watermark", "published_at", "prunable_watermark", "paused_at"},
	schema.Positions:         {"saved_at"},
	schema.AuditLog:          {"acted_at"},
	schema.OutboxMessages:    {"due_at", "added_at", "sent_at"},
	schema.OutboxKeys:        {"due_at"},
	schema.OutboxLanes:       {"leased_until"},
	schema.OutboxRelays:      {"seen_until"},
	schema.EffectCalls:       {"begun_at", "called_at"},
}

// later moves all stored times into the past.
func (s SQL[Tx]) later(ctx context.Context, d time.Duration) error {
	for table, columns := range times {
		var sets []string
		for _, c := range columns {
			sets = append(sets, c+" = "+sqltext.Earlier(schema.Dialect(s.Dialect), c, d))
		}
		if err := s.Outside(ctx, "UPDATE "+s.Table(table)+" SET "+strings.Join(sets, ", ")); err != nil {
			return fmt.Errorf("storetest: move the times of table %s: %w", table, err)
		}
	}
	return nil
}

// quote makes an SQL literal of a string without backslashes.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
