package hosted_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var mysqlServers = map[string]func(testing.TB, servers.Options) *servers.Server{"MariaDB": servers.StartMariaDB, "MySQL": servers.StartMySQL}

func TestMariaDBAndMySQLWithAClientCertificate(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, start := range mysqlServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := servers.NewCertificates(t)
			server := start(t, servers.Options{Settings: map[string]string{"ssl-ca": c.CA, "ssl-cert": c.Server, "ssl-key": c.ServerKey, "log-output": "TABLE"}})
			admin := open(t, server.URL())
			execute(t, admin, "CREATE USER shop IDENTIFIED BY '"+password+"' REQUIRE SUBJECT '/CN=shop'", "GRANT ALL ON yekbar.* TO shop", "SET GLOBAL general_log = 1")
			as := func(login string) program {
				return program{t, urlOf(server, "shop", "yekbar", "sql_select_limit=100000", "tls_ca="+c.CA, "tls_cert="+c.Client, "tls_key="+c.ClientKey, login)}
			}
			as("password=s3cr3t%26%2F%20%231").want(0, "migrated the tables", "migrate")
			p := as("password_file=" + passwordFile(t))
			p.want(0, "ok tables", "doctor", "--broker", "sql:"+p.url+"&topic=orders")
			wantCertificatesChecked(t, server, "yekbar", c)

			execute(t, admin, "SET GLOBAL general_log = 0")
			var all, leaks int
			if err := admin.QueryRow("SELECT COUNT(*), SUM(argument LIKE '%s3cr3t%') FROM mysql.general_log").Scan(&all, &leaks); err != nil || leaks > 0 {
				t.Errorf("%d of %d statements have the password; error: %v", leaks, all, err)
			}
			p = as("password_env=SHOP_PASSWORD")
			p.want(0, "EXACT", "demo", "--database", p.url, "--broker", "sql:", "--orders", "200", "--kills", "2")
		})
	}
}
