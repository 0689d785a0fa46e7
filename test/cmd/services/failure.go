package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// A failure is a test or a package that has failed.
type failure struct {
	id    testID
	lines string // the beginning of its output
	late  bool   // it has only missed a time limit, and has a real server
	flaky bool   // it has passed its second try
}

var (
	// logEntry matches the first line of a call of t.Log or t.Error, which look the same.
	logEntry = regexp.MustCompile(`(?m)^ {4}\S+:\d+: (.*)`)
	// crash also finds the crash of another process, whose output is in a note.
	crash = regexp.MustCompile(`DATA RACE|panic: |fatal error: `)
	// orderlyEnd matches the output of a package that has run all its tests, and whose
	// TestMain has reported nothing after them.
	orderlyEnd = regexp.MustCompile(`(^|\n)FAIL\n(exit status 1\n)?FAIL\t.*\n$`)
)

// judge reads the output of a failed test or package. limit says that it has missed a time
// limit. other says that something else may be wrong, which an unknown line is enough for.
func judge(id testID, output string) (limit, other bool) {
	other = crash.MatchString(output) || id.Test == "" && !orderlyEnd.MatchString(output)
	for _, entry := range logEntry.FindAllStringSubmatch(output, -1) {
		switch text := entry[1]; {
		case strings.HasPrefix(text, testrun.TimeLimit):
			limit = true
		case !strings.HasPrefix(text, testrun.Note):
			other = true
		}
	}
	return limit, other
}

// firstLines returns the beginning of a failed test's output, each line after a line
// feed. The summary repeats it, because many CI systems show only the end of a log.
func firstLines(output string) string {
	const lines, width = 3, 400
	var b strings.Builder
	for i, line := range strings.Split(strings.TrimSpace(output), "\n") {
		if i < lines && !strings.HasPrefix(strings.TrimSpace(line), "--- FAIL") && !strings.HasPrefix(line, "FAIL") {
			fmt.Fprintf(&b, "\n    %.*s", width, strings.TrimSpace(line))
		}
	}
	return b.String()
}
