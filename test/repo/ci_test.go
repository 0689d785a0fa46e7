package repo

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The real script runs here, with stand-ins for make, for git and for the check of the pin.
func TestCIRunsItsStages(t *testing.T) {
	t.Chdir(top)
	clone := t.TempDir()
	writeFiles(t, clone, map[string]string{
		".ci/run":             readFile(t, ".ci/run"),
		"test/cmd/pin/pin.sh": `test "$PLANTED" != pin || { echo NOT PINNED; exit 1; }`,
		"git": `#!/bin/sh
			case $1 in log) echo 298aeb04 ;; diff) test "$PLANTED" != "a change of a recipe" || echo '@@ -1 +1 @@' ;; esac`,
		"make": `#!/bin/sh
			echo "make got $*"
			test "$PLANTED" != slots || printf 'Slots: held for 9 s\n       9 s  TestLease\n'
			test "$PLANTED" != "work in $2" || (ulimit -t 2 && while :; do :; done) # the kernel ends it after 2 s
			test "$PLANTED" != "$2" || { printf 'FAILED: TestSum\n    wrong\nnoise\n    noise\n'; exit 2; }
			test "$PLANTED" != "Ctrl-C in $2" || { trap '' INT; kill -INT 0; echo 'FAILED: TestWithoutItsServer'; exit 2; }
			test "$PLANTED" != meeting || case $2 in lint) echo linted >meeting ;; test-program) cat meeting ;; esac
			test "$2" != test-brokers || echo 'FLAKY: TestSlow'`,
	})

	// Two stages can meet at this pipe only if they run at the same time.
	if out, err := exec.Command("mkfifo", filepath.Join(clone, "meeting")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	for _, test := range []struct {
		args, planted string
		status        int
		want          string
	}{
		{"", "", 0, `program +passed in \d+ s, with \d+ s of processor time\nci: passed in \d+ s, with \d+ s of processor time\n$`},
		{"", "a change of a recipe", 0, `make got --keep-going test-thirdparty lint-thirdparty(?s:.*)program +passed.*\nthirdparty +passed.*\nci: passed`},
		{"databases", "slots", 0, `databases +passed.*\n +Slots: held for 9 s\n +9 s  TestLease\nci: passed`},
		{"lint race", "work in lint", 0, `lint +passed.* with [1-9] s of processor time\nrace +passed.* with [01] s of`},
		{"test", "", 0, `make got --keep-going test QUICK=0`}, // no other stage runs the large cases
		{"", "test", 1, `lint +passed.*\ntest +FAILED in \d+ s.*\n +FAILED: TestSum\n +wrong\nrace +passed.*\ndatabases +passed.*\n` +
			`brokers +passed.*\n +FLAKY: TestSlow\nprogram +passed.*\nci: FAILED.*\.ci/run test\n$`},
		{"", "lint", 1, `lint +FAILED in \d+ s.*\n +FAILED: TestSum\n(?s:.*)brokers +passed(?s:.*)\.ci/run lint\n$`},
		{"test program lint", "meeting", 0, `linted\n(?s:.*)program +passed.*\nlint +passed`},
		{"race test program", "Ctrl-C in test", 130, `race +passed.*\ntest +has no result\nprogram +has no result\nci: interrupted after \d+ s\n$`},
		{"", "pin", 1, `^NOT PINNED\n$`},
		{"race", "pin", 0, `summary.*\nrace +passed.*\nci: passed`},
		{"race tests", "", 2, `^ci: there is no stage "tests"`},
	} {
		run := exec.CommandContext(ctx, "bash", "-c", "exec bash .ci/run "+test.args)
		run.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C reaches a whole group of processes
		run.Dir = clone
		run.WaitDelay = time.Second
		run.Env = append(os.Environ(), "PATH="+clone+":"+os.Getenv("PATH"), "CC=true", "PLANTED="+test.planted)
		out, err := run.CombinedOutput()
		if run.ProcessState.ExitCode() != test.status || !regexp.MustCompile(test.want).Match(out) {
			t.Errorf("%+v: it ended with %v:\n%s", test, err, out)
		}
	}
}

func TestTheWorkflowHasEveryStage(t *testing.T) {
	t.Chdir(top)
	stages := regexp.MustCompile(`stages="(.*)"`).FindStringSubmatch(readFile(t, ".ci/run"))[1]
	if want := "stage: [" + strings.ReplaceAll(stages, " ", ", ") + "]"; !strings.Contains(readFile(t, ".github/workflows/ci.yml"), want) {
		t.Errorf("the workflow lacks the line %s", want)
	}
}

// bin/services checks the patterns that it runs. This test is for the others.
func TestThePatternsOfTheMakefileMatchTests(t *testing.T) {
	t.Chdir(top)
	makefile := regexp.MustCompile(`(?m)^#.*`).ReplaceAllString(readFile(t, "Makefile"), "")
	// A test that -skip leaves out prints nothing, so only make test can check that pattern.
	if strings.Count(makefile, " -skip") != strings.Count(makefile, " -skip '$(STORES)'") {
		t.Error("nothing would notice if a new -skip matched no test; use -run")
	}
	patterns := regexp.MustCompile(` -(?:test\.)?(?:run|bench) '?(\^?\w[\w|]*\$?)(?:.* \./(\S+))?`).FindAllStringSubmatch(makefile, -1)
	if len(patterns) < 4 {
		t.Fatalf("found only %q: this test looks for the wrong thing", patterns)
	}
	files, declared := sources(t, ".go"), regexp.MustCompile(`\nfunc ((?:Test|Benchmark)\w+)`)
	for _, p := range patterns {
		var names []string
		for file, source := range files {
			if p[2] == "" || filepath.Dir(file) == p[2] {
				for _, m := range declared.FindAllStringSubmatch(source, -1) {
					names = append(names, m[1])
				}
			}
		}
		for alternative := range strings.SplitSeq(p[1], "|") {
			if !slices.ContainsFunc(names, regexp.MustCompile(alternative).MatchString) {
				t.Errorf("%s matches no test, in%s", alternative, p[0])
			}
		}
	}
}

// writeFiles writes executable files below a folder.
func writeFiles(t *testing.T, folder string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(folder, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}
