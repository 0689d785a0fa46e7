// Package lastrelease tests that the examples of the release work with today's libraries.
// make lint-api compares only signatures.
//
// It takes the folder examples from the release's commit, follows the upgrade steps there, and
// builds it with the libraries of the working tree. Then it runs the examples' short tests.
//
//	go test -count=1 -timeout 30m -v ./test/program/lastrelease
//
// If an example fails, repair the library. If users gain from the break, write an upgrade step in
// the changelog instead, and follow it in upgrade_test.go.
package lastrelease
