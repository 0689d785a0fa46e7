package schema

import "github.com/yekbar-go/yekbar/internal/catalog/tables"

// A Dialect is a database's variant of SQL.
type Dialect string

// MariaDB and MySQL are two names of one dialect.
const (
	PostgreSQL Dialect = "postgresql"
	MariaDB    Dialect = "mariadb"
	MySQL      Dialect = MariaDB
	SQLite     Dialect = "sqlite"
)

// String returns the dialect's name. That of MySQL is "mariadb".
func (d Dialect) String() string { return string(d) }

// Dialects returns all dialects.
func Dialects() []Dialect { return []Dialect{PostgreSQL, MariaDB, SQLite} }

// The names of this release's tables, without schema and prefix. Names.Table
// returns the full name.
const (
	ProcessedMessages = "processed_messages"
	HeldMessages      = "held_messages"
	Results           = "results"
	Attempts          = "attempts"
	Consumers         = "consumers"
	Positions         = "positions"
	AuditLog          = "audit_log"
	QueueMessages     = "queue_messages"
	Installation      = "installation"
	OutboxMessages    = "outbox_messages"
	OutboxKeys        = "outbox_keys"
	OutboxLanes       = "outbox_lanes"
	OutboxRelays      = "outbox_relays"
	OutboxLocks       = "outbox_locks" // only on MariaDB and MySQL
	EffectCalls       = "effect_calls"
	WorkerMinutes     = "worker_minutes"
	MessageLinks      = "message_links"
	EntityVersions    = "entity_versions"
	EffectRates       = "effect_rates"
	SchemaVersion     = "schema_version"
)

// Tables returns the tables that exist in all dialects.
func Tables() []string {
	return tables.Where(func(t tables.Table) bool { return !t.OnlyMariaDB })
}

// StoreTables returns the tables that a store must be able to write to. Statistics, links,
// entities and rate limits need further tables. The package sqlbroker writes to
// QueueMessages, and workers only read Installation and SchemaVersion.
func StoreTables() []string {
	return tables.Where(func(t tables.Table) bool { return t.Required })
}
