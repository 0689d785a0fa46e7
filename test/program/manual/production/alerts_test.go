package production_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The tests of package examples make the alerts fire.
func TestAlerts(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/alerts.md")
	page.AddToPath(servers.Promtool(t))
	page.Replace("../yekbar", "'"+servers.Repository(t)+"'")

	page.Run("cp")
	config := page.Block("yaml", "rule_files")
	must.Succeed(t, os.WriteFile(filepath.Join(page.Dir, "prometheus.yml"), []byte(config), 0o600))
	page.Run("promtool")
}
