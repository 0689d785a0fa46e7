package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
)

func passwordFile(t *testing.T, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// settingsOf returns what the driver sends to the server, and whether it checks the server's
// certificate on each connection.
func settingsOf(t *testing.T, raw string) (settings map[string]string, verified bool) {
	t.Helper()
	u, err := brokerurl.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	if u.Scheme() == "mysql" {
		c, err := configMariaDB(u)
		if err != nil {
			t.Fatal(err)
		}
		return c.Params, c.TLS != nil && !c.TLS.InsecureSkipVerify && !c.AllowFallbackToPlaintext
	}
	c, err := configPostgreSQL(u, Pooled)
	if err != nil {
		t.Fatal(err)
	}
	verified = true
	for _, f := range append(c.ConnConfig.Fallbacks, &pgconn.FallbackConfig{TLSConfig: c.ConnConfig.TLSConfig}) {
		verified = verified && f.TLSConfig != nil && !f.TLSConfig.InsecureSkipVerify && f.TLSConfig.ServerName == "db"
	}
	return c.ConnConfig.RuntimeParams, verified
}

func TestCredentialsStayOutOfTheServersSettings(t *testing.T) {
	const password = "s3&cr/3t"
	t.Setenv("SHOP_PASSWORD", password)
	for _, scheme := range []string{"mysql", "postgres"} {
		for _, option := range []string{"password=s3%26cr%2F3t", "password_env=SHOP_PASSWORD", "password_file=" + passwordFile(t, password)} {
			raw := scheme + "://127.0.0.1/shop?username=ada+b&" + option
			if settings, _ := settingsOf(t, raw); len(settings) > 0 {
				t.Errorf("%s: the server gets %v", raw, settings)
			}
			d, err := Parse(raw)
			if err != nil {
				t.Fatal(err)
			}
			if user := d.User(); user.String() != "ada%20b:s3&cr%2F3t" {
				t.Errorf("%s: the user is %s", raw, user)
			}
			if err := d.Clean(errors.New("near " + password)); strings.Contains(err.Error(), password) {
				t.Errorf("%s: the password is in %v", raw, err)
			}
		}
	}
}

func TestOptionsOfDriversAndServersStay(t *testing.T) {
	for raw, want := range map[string]map[string]string{
		"mysql://ada@127.0.0.1/shop?wsrep_sync_wait=1&timeout=5s&tls=preferred&password=x&parseTime=true": {"wsrep_sync_wait": "1"},
		"mysql://ada@127.0.0.1/shop?allowNativePasswords=false&old_passwords=0&time_zone='Asia/Tehran'":   {"old_passwords": "0", "time_zone": "'Asia/Tehran'"},
		"postgres://ada:x@127.0.0.1/shop?password=y&search_path=a&app.token=b&pool_max_conns=3&sslsni=0":  {"search_path": "a", "app.token": "b"},
	} {
		if got, _ := settingsOf(t, raw); !maps.Equal(got, want) {
			t.Errorf("%s: the server gets %v, want %v", raw, got, want)
		}
	}
}

func TestAnOptionForTLSTurnsItOn(t *testing.T) {
	for _, place := range []string{"mysql://127.0.0.1/shop?", "postgres://127.0.0.1:1,127.0.0.1:2/shop?", "postgres://127.0.0.1/shop?sslmode=require&"} {
		if settings, verified := settingsOf(t, place+"tls_server_name=db"); !verified || len(settings) > 0 {
			t.Errorf("%s: verified is %v, and the server gets %v", place, verified, settings)
		}
	}
}

func TestWrongOptions(t *testing.T) {
	both := map[string]string{
		"pasword=s3cr3t":                      "did you mean password?",
		"Password=s3cr3t":                     "did you mean password?",
		"apssword=s3cr3t":                     "did you mean password?",
		"pwd=s3cr3t":                          "unknown option pwd",
		"token=s3cr3t":                        "unknown option token",
		"password_fiel=x":                     "did you mean password_file?",
		"tls_cas=x":                           "did you mean tls_ca?",
		"ssl-mode=REQUIRED":                   "unknown option ssl-mode",
		"password_env=s3cr3t":                 "name of an environment variable",
		"password_file=/missing":              "password_file",
		"password_env=HOME&password=s3cr3t":   "only one of the options",
		"tls_ca=/missing":                     "127.0.0.1/shop: the option tls_ca",
		"tls_cert=/missing":                   "go together",
		"tls_insecure=true":                   "the reason",
		"tls_server_name=a&tls_server_name=b": "given twice",
	}
	for scheme, own := range map[string]map[string]string{
		"mysql": {
			"password=s3&cr3t=s3cr3t": "write & in a value as %26", "strict=true": "unknown option strict",
			"tls=false&tls_server_name=db": "remove the option tls",
		},
		"postgres": {"sslmod=require": "did you mean sslmode?", "sslmode=disable&tls_server_name=db": "remove the option sslmode"},
	} {
		maps.Copy(own, both)
		for query, want := range own {
			_, err := Parse(scheme + "://ada@127.0.0.1/shop?" + query)
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "cr3t") {
				t.Errorf("%s, %s: got %v; want an error with %q and without the password", scheme, query, err, want)
			}
		}
	}
}

func TestAnUnknownSettingIsExplained(t *testing.T) {
	for _, err := range []error{&mysql.MySQLError{Number: 1193}, &pgconn.PgError{Code: "42704"}} {
		db := sql.OpenDB(refusing{err: err})
		t.Cleanup(func() { db.Close() })
		if got := dbadmin.Reach(t.Context(), db); got == nil || !strings.Contains(got.Error(), "option of the URL") {
			t.Errorf("%v: %v", err, got)
		}
	}
}

// refusing is a connector that fails with err.
type refusing struct {
	driver.Connector
	err error
}

func (r refusing) Connect(context.Context) (driver.Conn, error) { return nil, r.err }

// Both drivers read the file before they dial, so nothing has to listen.
func TestThePasswordIsReadForEachConnection(t *testing.T) {
	for _, scheme := range []string{"mysql", "postgres"} {
		file := passwordFile(t, "s3cr3t")
		d, err := Parse(fmt.Sprintf("%s://ada@127.0.0.1/shop?password_file=%s", scheme, file))
		if err != nil {
			t.Fatal(err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		if _, err := d.connector.Connect(ended); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: got %v, want an error about the file", scheme, err)
		}
	}
}

func TestMask(t *testing.T) {
	const masked = `"mysql://ada:xxxxx@h/a?password=xxxxx&password_env=P" postgres://h/a?x=1&sslpassword=xxxxx`
	if got := Mask(strings.ReplaceAll(masked, "xxxxx", "s3cr3t")); got != masked {
		t.Errorf("got %s", got)
	}
}

func TestPgbenchGetsTheCAsOfTheSystem(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PGSSLROOTCERT", "")
	t.Setenv("SSL_CERT_FILE", "login_test.go")
	for mode, want := range map[string]string{
		"verify-full":                          "PGSSLMODE=verify-full PGSSLROOTCERT=login_test.go",
		"require":                              "PGSSLMODE=require",
		"verify-full&tls_insecure=development": "PGSSLMODE=require",
		"require&tls_server_name=db":           "PGSSLMODE=verify-ca PGSSLROOTCERT=login_test.go",
	} {
		d, err := Parse("postgres://shop@127.0.0.1/shop?sslmode=" + mode)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(d.TLSEnvironment(), " "); got != want {
			t.Errorf("with sslmode=%s, pgbench gets %q, want %q", mode, got, want)
		}
	}
}
