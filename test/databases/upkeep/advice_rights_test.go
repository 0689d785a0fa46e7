package upkeep_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

var credentials = regexp.MustCompile(`\w+:\w+@`)

// asClerk lets the shop connect as a new user who may add sales. It then calls forClerk.
func asClerk(statements string) step {
	return func(s *site) {
		user := servers.UniqueName("clerk")
		create, drop := "CREATE USER CLERK PASSWORD 'CLERK'; GRANT USAGE ON SCHEMA public TO CLERK", "DROP OWNED BY CLERK; DROP USER CLERK"
		if s.dialect == schema.MariaDB {
			create, drop = "CREATE USER CLERK IDENTIFIED BY 'CLERK'", "DROP USER CLERK"
		}
		s.dsn = credentials.ReplaceAllString(s.dsn, user+":"+user+"@")

		forClerk(create + "; GRANT INSERT ON sales TO CLERK")(s)
		s.Cleanup(func() { forClerk(drop)(s) })
		forClerk(statements)(s)
	}
}

// forClerk runs statements in which CLERK stands for the shop's user. ALL RIGHTS stands for the
// GRANTs of the manual.
func forClerk(statements string) step {
	return func(s *site) {
		var grants []string
		if s.dialect == schema.PostgreSQL {
			grants = append(grants, "GRANT USAGE ON SCHEMA yekbar TO CLERK")
		}
		for table := range must.Get(tablerepair.Columns(s.dialect)) {
			grants = append(grants, "GRANT SELECT, INSERT, UPDATE, DELETE ON {"+table+"} TO CLERK")
		}

		user, _, _ := strings.Cut(credentials.FindString(s.dsn), ":")
		text := strings.ReplaceAll(statements, "ALL RIGHTS", strings.Join(grants, "; "))
		s.exec(strings.ReplaceAll(text, "CLERK", user))
	}
}

func allRightsButTo(table string) step {
	return asClerk("ALL RIGHTS; REVOKE SELECT, INSERT, UPDATE, DELETE ON {" + table + "} FROM CLERK")
}

func TestAdviceAboutRights(t *testing.T) {
	const lacks = "this user lacks rights"
	onlyTheVersion := asClerk("GRANT SELECT ON {schema_version} TO CLERK")
	followAll(t, []advice{
		{name: "the GRANTs of the refusal", on: onServers, cause: onlyTheVersion, refusal: "GRANT", doctor: lacks},
		{name: "the GRANTs of doctor", on: onServers, cause: onlyTheVersion, doctor: lacks},
		{
			name: "hidden tables", on: onMariaDB, cause: asClerk("DO 0"),
			refusal: "grant the user SELECT, INSERT, UPDATE and DELETE on each", doctor: "grant the user rights to them", follow: forClerk("ALL RIGHTS"),
		},
		{name: "the installation", on: onServers, cause: allRightsButTo(schema.Installation), doctor: "can't plan effects"},
		{name: "the locks", on: onMariaDB, cause: allRightsButTo(schema.OutboxLocks), doctor: "can't use AddOrdered"},
		{name: "the rates", on: onServers, cause: allRightsButTo(schema.EffectRates), doctor: "can't share the rate limit"},
		{
			name: "the links", on: onServers, refusal: "message_links",
			cause: func(s *site) {
				allRightsButTo(schema.MessageLinks)(s)
				s.links = true
			},
		},
		{name: "row level security", on: onPostgreSQL, cause: asClerk("ALL RIGHTS; ALTER TABLE {processed_messages} ENABLE ROW LEVEL SECURITY"), refusal: "can hide a claim"},
		{name: "others' transactions", on: onMariaDB, cause: asClerk("ALL RIGHTS"), doctor: "GRANT PROCESS to this user", follow: forClerk("GRANT PROCESS ON *.* TO CLERK")},
		{
			name: "a read-only role", on: onPostgreSQL, cause: asClerk("ALL RIGHTS; ALTER ROLE CLERK SET default_transaction_read_only = on"),
			refusal: "switch it off for this role", follow: forClerk("ALTER ROLE CLERK SET default_transaction_read_only = off"),
		},
	})
}

// A service calls Migrate at each start, also with a user who only consumes.
func TestMigrateNeedsNoRightsToTheInitialRows(t *testing.T) {
	each(t, onServers, func(s *site) {
		s.migrate()
		allRightsButTo(schema.Installation)(s)
		forClerk("REVOKE INSERT ON {outbox_lanes} FROM CLERK; DELETE FROM {outbox_lanes}; DELETE FROM {installation}")(s)
		s.migrate()
	})
}

func TestMigrateRefillsWithoutTheRightToCreateTables(t *testing.T) {
	each(t, onServers, func(s *site) {
		s.migrate()
		asClerk("ALL RIGHTS")(s)
		s.truncate(schema.Version)

		st := s.migrate()
		yekbartest.Reset(s, st)
		s.sell(st, "a")
	})
}
