package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// maxSecondTries is the most tests of one call that run again. If more miss a time limit,
// that is no longer chance.
const maxSecondTries = 10

// A goTest is one call of go test.
type goTest struct{ packages, flags []string }

// parseTests reads PACKAGES FLAGS [--then PACKAGES FLAGS]...
func parseTests(args []string) ([]goTest, error) {
	calls := []goTest{{}}
	for _, arg := range args {
		switch c := &calls[len(calls)-1]; {
		case arg == "--then":
			calls = append(calls, goTest{})
		case c.flags != nil || strings.HasPrefix(arg, "-"):
			c.flags = append(c.flags, arg)
		default:
			c.packages = append(c.packages, arg)
		}
	}
	if slices.ContainsFunc(calls, func(c goTest) bool { return c.packages == nil }) {
		return nil, errors.New("name the packages before the flags, as in: services test ./worker -short")
	}
	return calls, nil
}

func (c goTest) command(more ...string) []string {
	return slices.Concat([]string{"go", "test"}, c.packages, more, c.flags)
}

// pattern returns the value of the last -run.
func (c goTest) pattern() (run string) {
	for i, flag := range c.flags {
		if value, ok := strings.CutPrefix(flag, "-run="); ok {
			run = value
		} else if i > 0 && c.flags[i-1] == "-run" {
			run = flag
		}
	}
	return run
}

// only returns the call for one test alone.
func (c goTest) only(id testID) goTest {
	exactly := "^" + strings.ReplaceAll(regexp.QuoteMeta(id.Test), "/", "$/^") + "$"
	return goTest{[]string{id.Package}, slices.Concat(c.flags, []string{"-count=1", "-run", exactly})}
}

// runTests makes all calls, also after a failure, and prints one summary.
func (s *session) runTests(calls []goTest, stdout io.Writer) (status int, err error) {
	t := newTally(stdout)
	plain := slices.Contains(calls[0].flags, "-v") || slices.Contains(calls[0].flags, "-json")
	if !plain {
		defer t.summary()
	}
	for _, c := range calls {
		var code int
		if plain {
			code, err = s.run(c.command(), stdout)
		} else {
			code, err = s.count(c, t)
		}
		status = max(status, code)
		if err != nil || s.stopped {
			return max(status, 1), err
		}
	}
	return status, nil
}

// count makes one call and its second tries, and adds the results to t.
func (s *session) count(c goTest, t *tally) (int, error) {
	earlier := len(t.failures)
	t.ended = map[testID]string{}
	code, err := s.run(c.command("-json"), t)
	if err != nil || s.stopped {
		return code, err
	}
	if code > 1 || code == 1 && len(t.failures) == earlier {
		t.fail(fmt.Sprintf("go test ended with exit status %d", code))
	}
	late := slices.DeleteFunc(slices.Clone(t.failures[earlier:]), func(f *failure) bool { return !f.late })
	if len(late) > maxSecondTries || slices.Contains(c.flags, "-failfast") {
		late = nil
	}
	for _, f := range late {
		t.print("SECOND TRY: %s\n", f.id)
		again := newTally(t.out)
		code, err := s.run(c.only(f.id).command("-json"), again)
		if err != nil || s.stopped {
			return code, err
		}
		f.flaky = code == 0 && again.ended[f.id] == "pass"
		for _, second := range again.failures {
			f.lines += "\n    and in its second try:" + second.lines
		}
	}
	for _, pattern := range unmatched(c, t.ended) {
		t.fail("the pattern " + pattern + " matches no test that ran; correct it, or remove it")
	}
	if slices.ContainsFunc(t.failures, func(f *failure) bool { return !f.flaky }) {
		return 1, nil
	}
	return 0, nil
}
