package sim

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestASeedRepeatsExactly runs 200 seeds in two processes. One of them runs other seeds
// first, so its memory has other addresses.
func TestASeedRepeatsExactly(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test; make test-long runs it")
	}
	run := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), "go", args...).Output()
		if err != nil {
			t.Fatalf("go %q: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	overlay := run("run", "./exact", run("env", "GOROOT"), t.TempDir())
	events := func(flags ...string) []string {
		out := run(append([]string{"test", "-overlay", overlay, "-v", "-count=1", "-run=^TestSimulation$", ".", "-exact", "-show=."}, flags...)...)
		_, out, _ = strings.Cut(out, "seed 11: ")
		return regexp.MustCompile(`seed \d+: |\d+\.\d{6} s  .*`).FindAllString(out, -1)
	}
	first, second := events("-seed=11", "-seeds=200"), events("-seed=1", "-seeds=210")
	if len(first) == 0 || !slices.Equal(first, second) {
		t.Errorf("the two runs differ; they have %d and %d events", len(first), len(second))
	}
}
