// Package hosted_test runs Yekbar on databases that are set up as in production: with TLS,
// client certificates and few rights. All of its tests are long.
package hosted_test

import (
	"database/sql"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// password is that of every user that the tests create. A URL must escape it.
const password = "s3cr3t&/ #1"

func open(t *testing.T, rawURL string) *sql.DB {
	if strings.HasPrefix(rawURL, "mysql:") {
		return drivers.Named(t, "mysql").Open(t, drivers.MariaDSN(t, rawURL), true)
	}
	return drivers.Named(t, "pgx").Open(t, rawURL, true)
}

func execute(t *testing.T, db *sql.DB, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if _, err := db.ExecContext(t.Context(), text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
}

// urlOf returns the URL of a database on a server, for a user without a password.
func urlOf(server *servers.Server, user, database string, options ...string) string {
	u := must.Get(url.Parse(server.URL()))
	u.User, u.Path, u.RawQuery = url.User(user), database, strings.Join(options, "&")
	return u.String()
}

func passwordFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// A program is yekbar with a database URL.
type program struct {
	*testing.T
	url string
}

func (p program) command(args ...string) *exec.Cmd {
	c := exec.CommandContext(p.Context(), servers.Build(p, "cmd/yekbar"), args...)
	c.Env = append(os.Environ(), "YEKBAR_DATABASE="+p.url, "SHOP_PASSWORD="+password)
	return c
}

// want runs a command. It must end with the status, and print the pattern but not the password.
func (p program) want(status int, pattern string, args ...string) {
	p.Helper()
	c := p.command(args...)
	out, err := c.CombinedOutput()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		p.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(out)), " ")
	if c.ProcessState.ExitCode() != status || !regexp.MustCompile(pattern).MatchString(text) || strings.Contains(text, "s3cr3t") {
		p.Errorf("yekbar %s ended with %v; want status %d and %q, without the password:\n%s", args[:min(2, len(args))], err, status, pattern, out)
	}
}

// wantCertificatesChecked runs commands for a user who needs the client's certificate.
func wantCertificatesChecked(t *testing.T, server *servers.Server, database string, c servers.Certificates) {
	t.Helper()
	as := func(options ...string) program {
		return program{t, urlOf(server, servers.ClientName, database, append(options, "password_env=SHOP_PASSWORD")...)}
	}
	own := "tls_cert=" + c.Client + "&tls_key=" + c.ClientKey
	as("tls_ca="+c.CA, own).want(0, "", "status")
	as("tls_insecure=test", own).want(0, "", "status")
	as("tls_ca="+c.CA).want(4, "refuses the user", "status")
	as("tls_ca="+c.OtherCA, own).want(4, "certificate is not trusted", "status")
	as("tls_ca="+c.CA, "tls_server_name=other.invalid", own).want(4, "certificate is not trusted", "status")
	as("tls_ca="+c.CA, own, "timeuot=5").want(4, "knows an option of the URL.*timeuot", "status")
	as("tls_ca="+c.CA, own, "pasword=s3cr3t").want(2, "did you mean password", "status")
}
