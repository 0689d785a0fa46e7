// Package release names the release that users run, and reads the steps that upgrade from it.
// The checks of compatibility share both.
package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Commit is the release.
const Commit = "298aeb04"

// Steps are upgrade steps. Each is the text of one item of a list in the changelog, on one line.
type Steps []string

// ReadSteps returns the steps from the release to the tree whose top folder is given.
func ReadSteps(top string) (Steps, error) {
	changelog, err := os.ReadFile(filepath.Join(top, "CHANGELOG.md"))
	if err != nil {
		return nil, err
	}
	return parseSteps(string(changelog))
}

// parseSteps returns the items under "Upgrade steps" in the sections above the release's own.
// That is the section "Unreleased", until make release gives it a version.
func parseSteps(changelog string) (Steps, error) {
	newer, _, found := strings.Cut(changelog, "\n## "+Commit+" ")
	if !found {
		return nil, fmt.Errorf("CHANGELOG.md has no section for the release %s", Commit)
	}

	var steps Steps
	var underHeading, inItem bool
	for line := range strings.Lines(newer) {
		text := strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "#"):
			underHeading = text == "### Upgrade steps"
			inItem = false
		case underHeading && beginsItem(line):
			steps = append(steps, text)
			inItem = true
		case text == "":
		case inItem && strings.HasPrefix(line, " "):
			steps[len(steps)-1] += " " + text
		default:
			inItem = false
		}
	}
	return steps, nil
}

// beginsItem reports whether a line begins with "- ", or with a number such as "1. ".
func beginsItem(line string) bool {
	return strings.HasPrefix(line, "- ") || strings.HasPrefix(strings.TrimLeft(line, "0123456789"), ". ")
}

// Name reports whether a step has exactly this name as code, in backquotes. That step must also
// contain the other words.
func (s Steps) Name(name string, words ...string) bool {
	return slices.ContainsFunc(s, func(step string) bool {
		lacks := func(text string) bool { return !strings.Contains(step, text) }
		return !lacks("`"+name+"`") && !slices.ContainsFunc(words, lacks)
	})
}
