// Package cluster_test shows what holds if the database runs on several machines: MariaDB
// Galera, and PostgreSQL with a standby. docs/production/clusters.md has the advice.
package cluster_test

import (
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hostOf(rawURL string) string { return must.Get(url.Parse(rawURL)).Host }

func withHost(rawURL, host string) string {
	u := must.Get(url.Parse(rawURL))
	u.Host = host
	return u.String()
}

// wantOutput runs the program yekbar. Its output must match the pattern.
func wantOutput(t *testing.T, pattern string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), servers.Build(t, "cmd/yekbar"), args...).CombinedOutput()
	if !regexp.MustCompile(pattern).Match(out) {
		t.Errorf("yekbar %s ended with %v, and printed nothing like %q:\n%s", args[0], err, pattern, out)
	}
}
