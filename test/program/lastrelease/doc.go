// Package lastrelease tests that the programs of a release behave the same with today's
// libraries. make lint-api compares only signatures.
//
// It takes from a released commit the tests that a user could have written, and the examples. Then
// it runs their short tests with the libraries of the working tree. A test file is taken if it is
// in the external test package of a public package, and needs nothing internal but some helpers.
//
//	go test -count=1 -timeout 30m -v ./test/program/lastrelease
//
// If a released test fails, repair the library. Only if no right program breaks, add the test to
// accepted_test.go. A break that the released tests have missed goes to breaks_test.go.
//
// After a release, put its commit first in release_test.go, and drop the oldest one.
package lastrelease
