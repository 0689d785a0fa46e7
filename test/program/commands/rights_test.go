package commands

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A user without rights gets the SQL that grants them. After running it,
// nothing is missing.
func TestMissingRightsCanBePasted(t *testing.T) {
	t.Parallel()
	program := string(buildProgram(t))
	grant := regexp.MustCompile(`GRANT [^"]*;`)
	for _, d := range []struct {
		databaseServer
		create, see string // create a user, and grant the rights to see that the tables exist
		drop        string
	}{
		{onPostgreSQL, "CREATE ROLE {user} LOGIN PASSWORD '{password}'", "SELECT 1", "DROP OWNED BY {user}; DROP ROLE {user}"},
		{onMariaDB, "CREATE USER {user} IDENTIFIED BY '{password}'", "GRANT SELECT ON yekbar_schema_version TO {user}", "DROP USER {user}"},
		{onMySQL, "CREATE USER {user} IDENTIFIED BY '{password}'", "GRANT SELECT ON yekbar_schema_version TO {user}", "DROP USER {user}"},
	} {
		t.Run(d.name, func(t *testing.T) {
			address := d.url(t)
			db, err := sqlstore.Open(d.driver, d.dsn(t, address))
			if err != nil {
				t.Fatal(err)
			}
			o := &installation{t, program, address, db, sqlstore.New(db, d.dialect, sqlstore.Config{})}
			o.call(0, "version", "migrate")
			user, password := servers.UniqueName("clerk"), servers.UniqueName("s")
			as := strings.NewReplacer("{user}", user, "{password}", password)
			o.exec(as.Replace(d.create), as.Replace(d.see))
			t.Cleanup(func() {
				_, err := db.Exec(as.Replace(d.drop))
				if e := db.Close(); err != nil || e != nil {
					t.Error(err, e)
				}
			})
			u, err := url.Parse(address)
			if err != nil {
				t.Fatal(err)
			}
			u.User = url.UserPassword(user, "wrong")
			o.url = u.String()
			o.call(4, "refuses the user or the password", "status")
			o.call(1, "refuses the user or the password", "doctor")
			o.call(4, "refuses the user or the password", "demo", "--database", o.url)
			u.User = url.UserPassword(user, password)
			o.url = u.String()
			o.call(1, "→ GRANT", "doctor")
			o.call(4, "may not change the tables", "migrate", "--to", "0", "--force")
			o.call(4, "Have their owner run: GRANT", "pause", "inventory", "--reason", "a test")
			texts := grant.FindString(o.call(1, "GRANT", "doctor", "--json"))
			for text := range strings.SplitSeq(strings.TrimSuffix(texts, ";"), ";") {
				o.exec(text)
			}
			o.call(5, "no consumer", "pause", "inventory", "--reason", "a test")
			if strings.Contains(o.call(map[bool]int{true: 1}[d.dialect == sqlstore.PostgreSQL], "tables", "doctor"), "GRANT S") {
				t.Error("the doctor still asks for rights")
			}
		})
	}
}
