package main

import (
	"slices"
	"strings"
	"testing"
)

func TestSecondTry(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		flags         string
		status, tries int
		shows         string
	}{
		{"-run TestSlow", 0, 1, "TestSlow/a_(slow)_start|end/1\n    planted_test.go"},
		{"-run TestAlwaysSlow", 1, 1, "and in its second try"},
		{"-run TestSkippedAtSecondTry", 1, 1, "TIME LIMIT"},
		{"-run TestOnce/without_a_server", 1, 0, "TIME LIMIT"},
		{"-run TestOnce/wrong_too", 1, 0, "twice"},
		{"-run TestOnce/wrong_parent", 1, 0, "twice"},
		{"-run TestOnce/wrong_end", 1, 0, "ended by itself"},
		{"-run TestOnce/panic", 1, 0, "out of stock"},
		{"-run TestOnce/later_crash", 1, 0, "out of stock"},
		{"-run TestOnce/worker_crash", 1, 0, "out of stock"},
		{"-run TestOnce/race -race", 1, 0, "DATA RACE"},
		{"-run TestOnce/lost", 1, 0, "declared_order"},
		{"-run TestOnce/doubled", 1, 0, "declared_order"},
		{"-run TestOnce/reordered", 1, 0, "declared_order"},
		{"-run TestSlow/other|TestSlow/gone", 1, 0, "the pattern TestSlow/gone matches no test"},
		{"-run TestGone --then ./testdata/planted -run TestSlow/other", 1, 0, "\n1 passed, 1 failed"},
	} {
		t.Run(test.flags, func(t *testing.T) {
			cmd := as(t, "program", strings.Fields("test --only none ./testdata/planted -vet=off -count=1 "+test.flags)...)
			cmd.Env = append(cmd.Env, "PLANTED="+t.TempDir(), "CGO_ENABLED=1") // -race needs cgo
			text, err := cmd.CombinedOutput()
			out, passes := string(text), test.status == 0
			if cmd.ProcessState.ExitCode() != test.status || strings.Count(out, "SECOND TRY: ") != test.tries || !strings.Contains(out, test.shows) ||
				strings.Contains(out, "FLAKY: ") != passes || strings.Contains(out, "FAILED: ") == passes {
				t.Errorf("it ended with %v, want status %d, %d second tries, and %q:\n%s", err, test.status, test.tries, test.shows, out)
			}
		})
	}
}

func TestPatternsWithoutATest(t *testing.T) {
	t.Parallel()
	ended := map[testID]string{{"shop/stock", "TestA"}: "pass", {"shop/stock", "TestA/b_c/d"}: "pass", {"shop/empty", ""}: "skip"}
	for args, want := range map[string][]string{
		"./... ./stock ./stock/... work":         nil,
		"./stock ./empty ./sto/...":              {"./empty", "./sto/..."},
		". -run ^TestA$//d|Test(A|B)/[/b]":       nil,
		". -run TestA -run=TestB|TestA/d|A//d/e": {"TestB", "TestA/d", "A//d/e"},
	} {
		calls, err := parseTests(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if got := unmatched(calls[0], ended); !slices.Equal(got, want) {
			t.Errorf("%s: %q match no test, want %q", args, got, want)
		}
	}
}
