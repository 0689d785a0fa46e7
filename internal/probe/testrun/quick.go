package testrun

import (
	"os"
	"testing"
)

// Quick reports whether this run leaves out large cases, such as further seeds or a backlog of
// thousands of messages. make test does so to answer soon, and make test-race because the
// race detector makes them five times slower. CI runs them in its stage test.
func Quick() bool { return os.Getenv("YEKBAR_TEST_QUICK") == "1" }

// Large skips a test in a [Quick] run. Use it for a test that needs seconds of processor
// time. Use it only in the packages of make test: the others have no quick run.
func Large(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("a large case; make test QUICK=0 runs it")
	}
}
