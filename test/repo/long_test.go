package repo

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The real script runs here, in a clone of its own, with a stand-in for make. The steps
// build on each other.
func TestTheLongTestsGoOnWhereTheyStopped(t *testing.T) {
	t.Chdir(top)
	clone := t.TempDir()
	writeFiles(t, clone, map[string]string{
		".ci/long":   readFile(t, ".ci/long"),
		".gitignore": "/bin/",
		"make": `#!/bin/sh
			echo "make got $*$ONLY"
			test "$PLANTED" != "$1" || { echo 'FAILED: TestSum'; exit 2; }
			test "$PLANTED" != "Ctrl-C in $1" || { kill -INT $PPID; exit 2; }
			test "$PLANTED" != "edit in $1" || touch edited
			test "$1" != part-c || echo 'FLAKY: TestSlow'`,
	})
	const commit = "git add . && git -c user.name=test -c user.email=test@example.com commit -q -m test"
	made := regexp.MustCompile(`make got part-(.*)`)
	for _, step := range []struct {
		command string
		ran     string // the parts
		status  int
		want    string
	}{
		{"git init -q && " + commit, "", 0, ""},
		{"PLANTED='Ctrl-C in part-b' .ci/long", "a b", 130, `a +\d+  passed\nb +-  not run\nc +-  not run\nlong: interrupted`},
		{"PLANTED=part-b .ci/long", "b c", 1, `a +\d+  passed\nb +\d+  FAILED\n +FAILED: TestSum\nc +\d+  passed\n +FLAKY: TestSlow\n.*PART='b'\n$`},
		{".ci/long", "", 1, `b +\d+  FAILED`}, // a second run must not hide a failure
		{"ONLY=nats .ci/long a", "a", 0, `b +\d+  FAILED`},
		{".ci/long b", "b", 0, `b +\d+  passed\nc `},
		{".ci/long", "", 0, `a +\d+  passed\nb +\d+  passed\nc +\d+  passed`},
		{".ci/long d", "", 2, `no part "d". The parts are: a b c`},
		{"touch new && .ci/long", "", 1, `the files differ from commit`},
		{commit + " && PLANTED='edit in part-b' .ci/long", "a b", 1, `no result is recorded`},
		{"rm edited && .ci/long", "b c", 0, `b +\d+  passed`},
	} {
		run := exec.CommandContext(t.Context(), "sh", "-c", step.command)
		run.Dir = clone
		run.Env = append(os.Environ(), "PATH="+clone+":"+os.Getenv("PATH"), "PARTS=a b c")
		out, err := run.CombinedOutput()

		var ran []string
		for _, m := range made.FindAllSubmatch(out, -1) {
			ran = append(ran, string(m[1]))
		}
		if strings.Join(ran, " ") != step.ran || run.ProcessState.ExitCode() != step.status || !regexp.MustCompile(step.want).Match(out) {
			t.Fatalf("%+v: it ended with %v:\n%s", step, err, out)
		}
	}
}

func TestTheWorkflowAndTheManualHaveEveryPart(t *testing.T) {
	t.Chdir(top)
	parts := strings.Fields(regexp.MustCompile(`\nPARTS = (.*)`).FindStringSubmatch(readFile(t, "Makefile"))[1])
	if want := "part: [" + strings.Join(parts, ", ") + "]"; !strings.Contains(readFile(t, ".github/workflows/scheduled.yml"), want) {
		t.Errorf("the workflow lacks the line %s", want)
	}
	for _, part := range parts {
		if row := "\n| `" + part + "` |"; !strings.Contains(readFile(t, "CONTRIBUTING.md"), row) {
			t.Errorf("CONTRIBUTING.md lacks a row for the part %s", part)
		}
	}
}
