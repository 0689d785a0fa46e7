package manual

import (
	"regexp"
	"strings"
)

// A step is one command of a transcript, with the output that the page shows.
type step struct {
	command string
	output  string
}

// blocks returns the contents of the fenced blocks in one language.
func blocks(page, language string) []string {
	var found []string
	fenced := regexp.MustCompile("(?ms)^```" + language + "\n(.*?)^```$")
	for _, match := range fenced.FindAllStringSubmatch(page, -1) {
		found = append(found, match[1])
	}
	return found
}

// stepsOf returns the commands of all transcripts on a page.
func stepsOf(page string) []step {
	var steps []step
	for line := range strings.Lines(strings.Join(blocks(page, "console"), "")) {
		if command, ok := strings.CutPrefix(line, "$ "); ok || len(steps) == 0 {
			steps = append(steps, step{command: command})
			continue
		}

		last := &steps[len(steps)-1]
		if strings.HasSuffix(last.command, "\\\n") {
			last.command += line
		} else {
			last.output += line
		}
	}
	return steps
}
