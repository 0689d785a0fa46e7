package production_test

import (
	"net/url"
	"regexp"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The tests of package hosted use the page's rights with TLS, for every part of Yekbar.
func TestDatabaseAccess(t *testing.T) {
	t.Parallel()
	const name = "docs/production/database-access.md"
	page := manual.Open(t, name)
	server := servers.StartPostgreSQL(t, servers.Options{Fsync: true})
	page.UseDatabase(server.URL())
	page.Must(`psql "$DATABASE_URL" -c "CREATE DATABASE shop"`)

	database := must.Get(url.Parse(server.URL()))
	database.Path = "/shop"
	admin := must.Get(pgxstore.Open(t.Context(), database.String()))
	defer admin.Close()
	logInAs := func(user string) {
		database.User = url.UserPassword(user, "change-me")
		page.UseDatabase(database.String())
	}
	statements := regexp.MustCompile(`(?m)^    (CREATE|GRANT) .*\n(    .*\n)*`).FindAllString(readFile(t, name), -1)

	// The rights must also cover the tables that a later release adds.
	must.Get(admin.Exec(t.Context(), statements[0]))
	logInAs("shop_owner")
	page.Must("yekbar migrate --to 4")
	must.Get(admin.Exec(t.Context(), statements[1]))
	page.Must("yekbar migrate")
	logInAs("shop")
	page.Must("yekbar doctor")

	// These rights are enough to notice a row that logical replication has copied without its sequence.
	must.Get(admin.Exec(t.Context(), `INSERT INTO yekbar.audit_log (id, actor, reason, action, consumer_name, message_id)
		VALUES (5000, 'ada', 'a test', 'resume', 'inventory', '')`))
	page.Must(`yekbar doctor --json > findings.json || true`)
	page.Must(`grep -q 'its sequence is behind its rows' findings.json`)
	must.Get(admin.Exec(t.Context(), "DELETE FROM yekbar.audit_log WHERE id = 5000"))

	must.Get(admin.Exec(t.Context(), "REVOKE DELETE ON yekbar.processed_messages FROM shop"))
	page.Must(`yekbar doctor --json > findings.json || true`)
	page.Must(`grep -q 'ON ALL TABLES IN SCHEMA yekbar TO shop' findings.json`)

	page.UseDatabase(servers.StartPgBouncer(t, servers.Options{Upstream: server.URL()}).URL())
	page.Must("yekbar migrate")
	page.Must(`yekbar doctor --json > findings.json`)
	page.Must(`grep -q 'there is one, such as PgBouncer' findings.json`)
}
