package testrun

import (
	"os"
	"testing"
)

// Quick reports whether this run leaves out large cases, such as further seeds or a backlog of
// thousands of messages. make test does so to answer soon, and make test-race because the
// race detector makes them several times slower. CI runs them without the race detector.
func Quick() bool { return os.Getenv("YEKBAR_TEST_QUICK") == "1" }

// Large skips a test in a [Quick] run. Use it for a test that needs seconds of processor
// time, but no server.
func Large(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("a large case; add QUICK=0 to the call of make to run it")
	}
}
