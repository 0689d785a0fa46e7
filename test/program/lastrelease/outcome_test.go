package lastrelease

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A testID names a test or a subtest. An empty name stands for the whole package.
type testID struct{ folder, name string }

func (id testID) String() string { return strings.TrimSpace(id.folder + " " + id.name) }

// An outcome has the results of one call of go test.
type outcome struct {
	passed, skipped []testID
	// failed has the output of each failed test, except for parents of failed subtests. It also has
	// the packages that didn't compile or have crashed.
	failed map[testID]string
}

// goTest runs go test in a folder. That also compiles the packages without tests.
func goTest(t *testing.T, folder string, env []string, args ...string) outcome {
	t.Helper()
	cmd := goCommand(t, folder, append([]string{"test", "-json", "-count=1", "-vet=off", "-parallel=8", "-timeout=10m"}, args...)...)
	cmd.Env = append(cmd.Env, env...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	events, err := cmd.Output()

	o := readEvents(t, events)
	if err != nil && len(o.failed) == 0 {
		t.Fatalf("%s: %v\n%s", cmd, err, &complaints)
	}
	return o
}

func readEvents(t *testing.T, events []byte) outcome {
	t.Helper()
	o := outcome{failed: map[testID]string{}}
	said := map[testID]string{}
	compilerSaid := map[string]string{}
	endedInOrder := map[testID]bool{}

	for line := range bytes.Lines(events) {
		var e struct{ Action, Package, Test, Output, ImportPath, FailedBuild string }
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("go test has printed %q: %v", line, err)
		}
		id, whole := testID{folderOf(e.Package), e.Test}, testID{folder: folderOf(e.Package)}

		switch {
		case e.Action == "build-output":
			compilerSaid[e.ImportPath] += e.Output
		case e.Action == "output" && id == whole && e.Output == "FAIL\n":
			// A test binary prints this line after its last test, but not after a panic or a timeout.
			endedInOrder[whole] = true
		case e.Action == "output":
			said[id] += e.Output
		case e.Action == "fail" && id == whole && !endedInOrder[whole]:
			o.failed[id] = "the package didn't compile, or has crashed:\n" + compilerSaid[e.FailedBuild] + unfinished(said, id.folder)
		case e.Action == "fail" && !o.hasFailureBelow(id):
			o.failed[id] = said[id]
		case e.Action == "pass" && id != whole:
			o.passed = append(o.passed, id)
			delete(said, id)
		case e.Action == "skip" && id != whole:
			o.skipped = append(o.skipped, id)
			delete(said, id)
		}
	}
	return o
}

func folderOf(importPath string) string {
	return strings.TrimPrefix(importPath, userModule+"/")
}

// unfinished returns the output of a package and of those tests that have not passed.
func unfinished(said map[testID]string, folder string) string {
	var texts []string
	for id, text := range said {
		if id.folder == folder {
			texts = append(texts, text)
		}
	}
	slices.Sort(texts)
	return strings.Join(texts, "")
}

func (o outcome) hasFailureBelow(parent testID) bool {
	for id := range o.failed {
		if id.folder == parent.folder && (parent.name == "" || strings.HasPrefix(id.name, parent.name+"/")) {
			return true
		}
	}
	return false
}

// problems returns a text for each failure.
func (o outcome) problems() []string {
	var problems []string
	for id, said := range o.failed {
		problems = append(problems, fmt.Sprintf("%s fails:\n%s", id, said))
	}
	slices.Sort(problems)
	return problems
}

// countTests counts tests without their subtests.
func countTests(ids []testID) int {
	n := 0
	for _, id := range ids {
		if !strings.Contains(id.name, "/") {
			n++
		}
	}
	return n
}
