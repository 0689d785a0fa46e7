// Package released tests that stored databases keep working, and that a deploy can roll.
//
// testdata has a folder for each schema version that users may have stored. It has a database of
// each kind as it was written then, with messages in every state. The tests load each one into a
// real server, run the current Migrate and Check, and use it.
//
// They also test the other direction: while a service is deployed, workers and relays of the
// release run beside new ones. So the newest folder also has the statements that the release
// executes, and the tests execute them on the migrated tables.
//
// upgrade_test.go migrates while the package shop runs a worker and a relay. It builds that
// package from the release's commit, which needs git. The packages events and ledger show that
// both releases find each other's claims and fingerprints.
//
// Processes of the package billing go through the changes of ordinary days: deploys beside
// processes of the release (rolling_test.go), events that lose nothing (harmless_test.go), and
// restores (alarm_test.go).
//
// testdata/migrations.sha256 has the checksums of the released migrations, which
// must never change.
//
// After a release with a new schema version N, run this on its commit. Then delete the files
// *.jsonl of the version before it.
//
//	go test ./test/databases/released -run TestMake -make testdata/N
//	(cd store/schema/migrations && sha256sum */*.sql) > test/databases/released/testdata/migrations.sha256
//
// The release's store, with its own Check, can also try the tables of a new migration. Run the
// first command in this tree, and the second one in the tree of the release:
//
//	go test ./test/databases/released -run TestMake -make /tmp/new
//	go test ./test/databases/released -run TestMake -use /tmp/new
package released
