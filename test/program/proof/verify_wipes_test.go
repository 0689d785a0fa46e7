package proof_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestVerifyNamesAStartThatWipesTables(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	const (
		create = "CREATE TABLE IF NOT EXISTS stock (sku VARCHAR(40), units INT);CREATE TABLE IF NOT EXISTS inbox (id VARCHAR(200) PRIMARY KEY)"
		fill   = ";INSERT INTO stock VALUES ('tea', 100)"
		// The pause lets verify read the state while the table is missing.
		reset = "DROP TABLE IF EXISTS stock, inbox;SELECT pg_sleep(0.2);" + create
	)
	for name, c := range map[string]struct {
		database func(testing.TB) string
		start    string
		status   int
		want     string
	}{
		"drops":            {servers.PostgreSQL, reset + fill, 1, "sends DROP TABLE stock and DROP TABLE inbox at its start"},
		"drops for good":   {servers.PostgreSQL, "DROP TABLE IF EXISTS stock", 4, "sends DROP TABLE stock."},
		"drops the rows":   {servers.PostgreSQL, reset, 4, "sends DROP TABLE stock"},
		"renames":          {servers.PostgreSQL, "ALTER TABLE stock RENAME units TO n", 4, "The query of --state keeps failing"},
		"empties":          {servers.MariaDB, "DELETE FROM `stock`" + fill, 1, "sends DELETE FROM stock at its start"},
		"empties its IDs":  {servers.PostgreSQL, "TRUNCATE public.inbox", 1, "sends TRUNCATE inbox."},
		"empties, no harm": {servers.PostgreSQL, "TRUNCATE received", 0, "HELD"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "drops for good" {
				servers.Long(t)
			}
			t.Parallel()
			v := newVerifier(t, c.database(t))
			if name == "drops the rows" {
				v.write("schema.sql", fill[1:])
				v.flags = []string{"--creates", "tables"}
			}
			report, said := v.run(c.status, goWorker("claims first"), "--env", "AT_START="+c.start, "--only", "copies", "--timeout", "30s")
			v.wantParts(report+said, c.want)
		})
	}
}
