package recovery_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Failovers and Galera run in test/databases/cluster.
func TestDoctorChecksTheStandby(t *testing.T) {
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/production/clusters.md")
	primary := servers.StartPostgreSQL(t, servers.Options{Settings: map[string]string{"synchronous_commit": "on"}})
	page.UseDatabase(primary.URL())
	page.Must("yekbar migrate")
	for _, name := range []string{"db2", "db3"} {
		servers.StartPostgreSQLStandby(t, primary, servers.Options{Settings: map[string]string{"cluster_name": name}})
	}

	page.Run("psql")
	page.Await("yekbar doctor")
}
