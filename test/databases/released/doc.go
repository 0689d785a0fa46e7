// Package released tests that the databases of released versions keep working.
//
// testdata has a folder for each released schema version. It has a database of each
// kind as that release wrote it, with messages in every state. The tests load each
// one into a real server, run the current Migrate and Check, and use it.
//
// They also test the other direction: while a service is deployed, workers and
// relays of the old release run beside new ones. So the tests execute the
// statements that the old release executed on the migrated tables.
//
// upgrade_test.go migrates while the package shop runs a worker and a relay. Its long
// test builds that package and the program from released commits, which needs git.
//
// Processes of the package billing go through the changes of ordinary days: deploys beside
// released processes (rolling_test.go), events that lose nothing (harmless_test.go), and
// restores (alarm_test.go).
//
// testdata/migrations.sha256 has the checksums of the released migrations, which
// must never change.
//
// After a release with a new schema version N, run this on its commit:
//
//	go test ./test/databases/released -run TestMake -make testdata/N
//	(cd store/schema/migrations && sha256sum */*.sql) > test/databases/released/testdata/migrations.sha256
//
// The files make_test.go, record_test.go, servers_test.go and use_test.go do that.
// Apart from their calls into version6_test.go and version9_test.go, they use only
// what the first release had, so they can be copied into any release.
// In that way a released store, with its own Check, can also try the tables of a
// new migration. Run the first command in this tree, and the second one in the
// released tree with these files:
//
//	go test ./test/databases/released -run TestMake -make /tmp/new
//	go test ./test/databases/released -run TestMake -use /tmp/new
package released
