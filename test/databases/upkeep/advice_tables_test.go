package upkeep_test

import (
	"regexp"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Tests of the packages sqlstore and pgxstore beside this one follow the advice for each single
// column and index, for VACUUM, for the search path, and for the service's own triggers and views.

func TestAdviceAboutTheVersion(t *testing.T) {
	followAll(t, []advice{
		{name: "much older", on: everywhere, cause: migrateTo(3), refusal: "too old: run yekbar migrate", doctor: "run yekbar migrate", follow: migrate},
		{name: "one version older", on: everywhere, cause: migrateTo(schema.Version - 1), refusal: "too old: run yekbar migrate", doctor: "run yekbar migrate", follow: migrate},
		{
			name: "another schema or prefix", on: everywhere,
			cause:   func(s *site) { s.names = schema.Names{Schema: "other", Prefix: "other_"} },
			refusal: "correct the URL, Config.Schema or Config.Prefix", doctor: "run yekbar migrate",
			follow: func(s *site) { s.names = schema.Names{} },
		},
	})
}

func TestAdviceAboutDroppedTables(t *testing.T) {
	followAll(t, []advice{{
		name: "the claims, with a backup", on: everywhere,
		cause:   run("ALTER TABLE {processed_messages} RENAME TO saved"),
		refusal: "is applied again: restore it from a backup",
		follow: func(s *site) {
			if s.dialect == schema.PostgreSQL {
				s.exec("ALTER TABLE yekbar.saved RENAME TO processed_messages")
			} else {
				s.exec("ALTER TABLE saved RENAME TO yekbar_processed_messages")
			}
		},
	}, {
		name: "unsent messages", on: everywhere, cause: run("DROP TABLE {outbox_messages}"),
		refusal: "the unsent messages are lost: restore it from a backup. Only if its rows don't matter",
	}, {
		name: "all but the claims and the version", on: onServers, refusal: "is missing",
		cause: func(s *site) {
			for table := range must.Get(tablerepair.Columns(s.dialect)) {
				if table != schema.ProcessedMessages && table != schema.SchemaVersion {
					s.exec("DROP TABLE {" + table + "}")
				}
			}
		},
	}})
}

// alterClaims changes the claims' table. MySQL 8.0.19 needs the default again.
func alterClaims(change string) step {
	return func(s *site) {
		statement := "ALTER TABLE {processed_messages} " + change
		if s.dialect == schema.MariaDB {
			statement += ", ALTER processed_at SET DEFAULT (UTC_TIMESTAMP(6))"
		}
		s.exec(statement)
	}
}

func TestAdviceAboutChangedTables(t *testing.T) {
	const (
		repairs = "This repairs it, and keeps the claims"
		trigger = "CREATE TRIGGER swallow BEFORE INSERT ON "
		dropKey = "DROP CONSTRAINT processed_messages_pkey"
	)
	followAll(t, []advice{
		{name: "a renamed column", on: everywhere, cause: run("ALTER TABLE {results} RENAME COLUMN result TO other"), refusal: "but one called other"},
		{name: "a dropped column", on: onServers, cause: run("ALTER TABLE {effect_calls} DROP COLUMN answer"), refusal: "has no column answer"},

		{name: "SQLite, a trigger", on: onSQLite, cause: run(trigger + "yekbar_processed_messages BEGIN SELECT RAISE(IGNORE);END"), refusal: "swallow a claim"},
		{name: "SQLite, a unique index", on: onSQLite, cause: run("CREATE UNIQUE INDEX mine ON yekbar_processed_messages (message_id)"), refusal: repairs},
		{
			name: "SQLite, a copy without keys", on: onSQLite, refusal: repairs,
			cause: run("CREATE TABLE copy AS SELECT * FROM {processed_messages}; INSERT INTO copy SELECT * FROM copy; " +
				"DROP TABLE {processed_messages}; ALTER TABLE copy RENAME TO yekbar_processed_messages"),
		},

		{name: "MariaDB, a trigger", on: onMariaDB, cause: run(trigger + "{processed_messages} FOR EACH ROW SET NEW.message_id = 'x'"), refusal: "swallow a claim"},
		{name: "MariaDB, IDs as text", on: onMariaDB, cause: alterClaims("MODIFY message_id VARCHAR(512) NOT NULL"), refusal: repairs},
		{name: "MariaDB, no key", on: onMariaDB, cause: alterClaims("DROP PRIMARY KEY"), refusal: repairs},
		{name: "MariaDB, a unique index", on: onMariaDB, cause: alterClaims("ADD UNIQUE (message_id)"), refusal: repairs},
		{name: "MariaDB, no transactions", on: onMariaDB, cause: run("ALTER TABLE {results} ENGINE=MyISAM"), refusal: "InnoDB is needed"},
		{name: "MariaDB, sales without transactions", on: onMariaDB, cause: run("ALTER TABLE sales ENGINE=MyISAM"), doctor: "can't roll back"},

		{name: "padded IDs", on: onPostgreSQL, cause: alterClaims("ALTER message_id TYPE char(200)"), refusal: "compared byte for byte"},
		{name: "unlogged", on: onPostgreSQL, cause: alterClaims("SET UNLOGGED"), refusal: "is not logged"},
		{name: "no key", on: onPostgreSQL, cause: alterClaims(dropKey), refusal: "has no primary key"},
		{name: "another key", on: onPostgreSQL, cause: alterClaims(dropKey + ", ADD PRIMARY KEY (message_id) DEFERRABLE"), refusal: "and not deferrable"},
		{name: "a renamed key", on: onPostgreSQL, cause: alterClaims("RENAME CONSTRAINT processed_messages_pkey TO mine"), refusal: "is called mine"},
		{name: "a unique constraint", on: onPostgreSQL, cause: alterClaims("ADD UNIQUE (message_id)"), refusal: "can refuse a message that is new"},
		{name: "a unique index", on: onPostgreSQL, cause: run("CREATE UNIQUE INDEX ON {processed_messages} (message_id)"), refusal: "can refuse a message that is new"},
		{name: "a rule", on: onPostgreSQL, cause: run("CREATE RULE swallow AS ON INSERT TO {processed_messages} DO INSTEAD NOTHING"), refusal: "swallow a claim"},
		{
			name: "a trigger", on: onPostgreSQL, refusal: "swallow a claim",
			cause: run("CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL;END'; " +
				trigger + "{processed_messages} FOR EACH ROW EXECUTE FUNCTION swallow()"),
		},
		{
			name: "a sequence is behind", on: onPostgreSQL, refusal: "its sequence is behind its rows",
			cause: run("INSERT INTO {audit_log} (id, actor, reason, action, consumer_name, message_id) OVERRIDING SYSTEM VALUE VALUES (99, '', '', '', '', '')"),
		},
		{name: "a dropped index", on: onPostgreSQL, cause: run("DROP INDEX {held_messages_dead}"), doctor: "missing or invalid"},
		{name: "a dropped key", on: onPostgreSQL, cause: run("ALTER TABLE {consumers} DROP CONSTRAINT consumers_pkey"), doctor: "missing: the primary key"},
		{
			name: "a dropped function", on: onPostgreSQL, cause: run("DROP FUNCTION {claim_guard}"),
			doctor: "execute only the statements that create, replace or grant these functions",
			follow: func(s *site) {
				aboutIt := regexp.MustCompile(`(?m)^(CREATE (OR REPLACE )?FUNCTION |GRANT [^;]*)"yekbar"."claim_guard"`)
				for _, statement := range must.Get(schema.Statements(s.dialect, s.names, 0, schema.Version)) {
					if aboutIt.MatchString(statement) {
						must.Get(s.admin.ExecContext(s.Context(), statement))
					}
				}
			},
		},
	})
}
