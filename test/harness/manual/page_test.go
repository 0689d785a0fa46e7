package manual

import (
	"runtime"
	"sync"
	"testing"
)

func TestOutputIsComparedByItsLastingWords(t *testing.T) {
	for _, c := range []struct {
		printed, shown string
		want           bool
	}{
		{" tea |    98 \n", "tea | 98", true},
		{"tea | 96", "tea | 98", false},
		{"tea | 98\ncoffee | 1", "tea | 98", false},
		{"an error", "", false},
		{"2027-01-02 12:43:53 UTC applied 1m3.5s ago", "2030-11-30 01:00:00 UTC applied 20ms ago", true},
		{"2027-01-02 12:43:53 UTC dead", "2027-01-02 12:43:53 UTC applied", false},
		{"cause 4b97c8f98d42 at 127.0.0.1:4222", "cause 000000aaaaaa at 127.0.0.1:80", true},
		{"one two three", "one ... three", true},
		{"one three", "one\n...\nthree", true},
		{"three one", "one ... three", false},
		{"dead=10 failed=2", "dead=1 ...", false},
		{"140 messages", "... 40 messages", false},
		{"user:secret@host", "user:...@host", true},
	} {
		if got := matches(c.printed, c.shown); got != c.want {
			t.Errorf("%q matches the page's %q: %t, want %t", c.printed, c.shown, got, c.want)
		}
	}
}

func TestAWrongPageFailsItsTest(t *testing.T) {
	for name, c := range map[string]struct {
		transcript string
		run        []string
		fails      bool
	}{
		"a true page":           {"$ export A=98\n$ echo tea \\\n  $A\ntea 98\n", []string{"export", "echo"}, false},
		"a refusal on the page": {"$ echo refused; exit 2\nrefused\n", []string{"echo"}, false},
		"other output":          {"$ echo 96\n98\n", []string{"echo"}, true},
		"a hidden failure":      {"$ echo refused; exit 2\n...\n", []string{"echo"}, true},
		"another command":       {"$ true\n", []string{"echo"}, true},
		"a command left out":    {"$ true\n$ false\n", []string{"true"}, true},
	} {
		spy := &failureSpy{}
		t.Run(name, func(t *testing.T) {
			spy.TB = t
			page := newPage(spy, name, "```console\n"+c.transcript+"```\n")

			var reader sync.WaitGroup // FailNow ends its goroutine
			reader.Go(func() {
				for _, command := range c.run {
					page.Run(command)
				}
			})
			reader.Wait()
		})
		if spy.failed != c.fails {
			t.Errorf("%s: the test failed: %t, want %t", name, spy.failed, c.fails)
		}
	}
}

// A failureSpy notes a failure instead of failing the test.
type failureSpy struct {
	testing.TB
	failed bool
}

func (s *failureSpy) Errorf(string, ...any) { s.failed = true }
func (s *failureSpy) Fatalf(string, ...any) { s.FailNow() }

func (s *failureSpy) FailNow() {
	s.failed = true
	runtime.Goexit()
}
