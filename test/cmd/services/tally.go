package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// notTested matches the reason of a test that is skipped because this machine lacks
// something, as in a servers.MissingError.
var notTested = regexp.MustCompile(`NOT TESTED: .* is missing.*`)

// A tally reads the output of go test -json. It prints a line for each package and the
// output of failed tests, and counts the results.
//
// A test with subtests is not counted itself, unless it fails while they don't. So a
// test whose subtests are all skipped never counts as passed.
type tally struct {
	out  io.Writer
	line []byte // the incomplete last line

	running  map[testID]*testState
	results  map[string]int    // by "pass" and "skip"
	ended    map[testID]string // the result of each test and package
	failures []*failure
	untested map[string]int // skipped tests, by what is missing
	slots    slotTimes
}

// A testID names a test. Without Test, it names the package.
type testID struct{ Package, Test string }

func (id testID) String() string { return strings.TrimSpace(id.Package + " " + id.Test) }

// contains reports whether other is a test of this package, or a subtest of this test.
func (id testID) contains(other testID) bool {
	return id != other && id.Package == other.Package && (id.Test == "" || strings.HasPrefix(other.Test, id.Test+"/"))
}

type testState struct {
	output               strings.Builder
	hasParts, partFailed bool
	hasServer            bool
}

func newTally(out io.Writer) *tally {
	return &tally{
		out:      out,
		running:  map[testID]*testState{},
		ended:    map[testID]string{},
		results:  map[string]int{},
		untested: map[string]int{},
		slots:    slotTimes{},
	}
}

// print ignores a write error: the tests' exit status doesn't depend on it.
func (t *tally) print(format string, args ...any) { _, _ = fmt.Fprintf(t.out, format, args...) }

func (t *tally) Write(p []byte) (int, error) {
	t.line = append(t.line, p...)
	for {
		line, rest, complete := bytes.Cut(t.line, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		t.read(line)
		t.line = rest
	}
}

// read handles one event. "go doc test2json" has the format.
func (t *tally) read(line []byte) {
	var e struct {
		testID
		Action, Output, Key, Value string
	}
	if err := json.Unmarshal(line, &e); err != nil {
		t.print("%s\n", line)
		return
	}
	if e.Package == "" { // the compiler's output
		t.print("%s", e.Output)
		return
	}
	if t.running[e.testID] == nil {
		t.running[e.testID] = new(testState)
	}
	switch e.Action {
	case "output":
		if e.Output != "PASS\n" && !strings.HasPrefix(e.Output, "=== ") {
			t.running[e.testID].output.WriteString(e.Output)
		}
	case "attr":
		t.attribute(e.testID, e.Key, e.Value)
	case "pass", "fail", "skip":
		t.end(e.testID, e.Action)
	}
}

// attribute handles a test's call of t.Attr.
func (t *tally) attribute(id testID, key, value string) {
	switch key {
	case testrun.Server:
		t.running[id].hasServer = true
	case testrun.SlotTime:
		held, err := time.ParseDuration(value)
		if err != nil {
			t.print("%s: its time in a slot is not counted: %v\n", id, err)
			return
		}
		t.slots.add(id, held)
	}
}

// end records the result of a test or a package.
func (t *tally) end(id testID, result string) {
	// After a panic or a timeout, the tests that were running report no result. The
	// output of one of them has the cause.
	for other, s := range t.running {
		if id.Test == "" && id.contains(other) {
			if text := s.output.String(); text != "" && result == "fail" {
				t.print("--- UNFINISHED: %s\n%s", other.Test, text)
			}
			delete(t.running, other)
		}
	}
	s := t.running[id]
	delete(t.running, id)
	t.ended[id] = result
	for other, whole := range t.running {
		if other.contains(id) {
			s.hasServer = s.hasServer || whole.hasServer
			whole.hasParts = true
			whole.partFailed = whole.partFailed || result == "fail"
		}
	}
	if result == "fail" || result == "pass" && id.Test == "" {
		t.print("%s", s.output.String())
	}
	if result == "fail" {
		t.failed(id, s)
		return
	}
	if id.Test == "" || s.hasParts {
		return
	}
	t.results[result]++
	if reason := notTested.FindString(s.output.String()); reason != "" && result == "skip" {
		t.untested[reason]++
	}
}

// failed records that a test or a package has failed, by itself or through a part.
func (t *tally) failed(id testID, s *testState) {
	limit, other := judge(id, s.output.String())
	if !s.partFailed {
		t.failures = append(t.failures, &failure{id: id, lines: firstLines(s.output.String()), late: s.hasServer && limit && !other})
	}
	for _, part := range t.failures {
		if other && id.contains(part.id) {
			part.late = false // its second try would hide this
		}
	}
}

// fail records a failure that belongs to no package.
func (t *tally) fail(text string) { t.failures = append(t.failures, &failure{lines: text}) }

// summary prints the time in slots, and the untested, flaky and failed tests. The counts are
// its last line.
func (t *tally) summary() {
	t.print("%s", t.slots.report())
	for _, reason := range slices.Sorted(maps.Keys(t.untested)) {
		t.print("%s (skipped tests: %d)\n", reason, t.untested[reason])
	}
	passed, failed := t.results["pass"], 0
	for _, f := range t.failures {
		if f.flaky {
			passed++
			t.print("FLAKY: %s%s\n", f.id, f.lines)
		} else {
			failed++
			t.print("FAILED: %s%s\n", f.id, f.lines)
		}
	}
	t.print("%d passed, %d failed, %d skipped\n", passed, failed, t.results["skip"])
}
