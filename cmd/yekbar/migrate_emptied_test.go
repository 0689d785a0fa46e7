package main

import "testing"

func TestAdviceOfMigrateForEmptiedTables(t *testing.T) {
	s := newShop(t)
	s.exec("DELETE FROM yekbar_outbox_lanes")
	s.want(1, "run yekbar migrate", "doctor")
	s.want(0, "put back missing rows", "migrate")

	// The shop has claims, so this may be a restore.
	s.exec("DELETE FROM yekbar_schema_version")
	s.want(4, "--nothing-restored --reason TEXT, or run: INSERT", "status")
	s.want(4, "--nothing-restored --reason TEXT, or run: INSERT", "migrate")
	s.want(2, "add --force", "migrate", "--to", "0")
	s.want(0, "to version 0", "migrate", "--to", "0", "--force")
	s.want(0, "from version 0", "migrate")

	s.exec("DELETE FROM yekbar_schema_version")
	s.want(4, "run yekbar migrate", "status")
	s.want(0, "put back missing rows", "migrate")
}
