package release

import (
	"strings"
	"testing"
)

const changelog = `# Changelog

## Unreleased

### Upgrade steps

An introduction with ~shop.InProse~.

- **Delete ~shop.Config.Strict~.**
  The same goes for ~shop.Wrapped~.
1. On NATS, write ~lease~ out.
- On Kafka, do nothing.

A remark with ~shop.InRemark~.

### Different behaviour

- ~shop.Different~ is faster.

## ` + Commit + ` (2027-01-05)

### Upgrade steps

- Delete ~shop.Old~.
`

func TestOnlyAnUpgradeStepAfterTheReleaseNamesABreak(t *testing.T) {
	steps, err := parseSteps(strings.ReplaceAll(changelog, "~", "`"))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"shop.Config.Strict": true,
		"shop.Wrapped":       true,
		"lease":              true,
		"shop.Config":        false,
		"Strict":             false,
		"nothing":            false,
		"shop.InProse":       false,
		"shop.InRemark":      false,
		"shop.Different":     false,
		"shop.Old":           false,
	} {
		if got := steps.Name(name); got != want {
			t.Errorf("a step names %s: %v, want %v", name, got, want)
		}
	}
	if !steps.Name("lease", "NATS") || steps.Name("lease", "Kafka") {
		t.Error("want the other words to count only in the step that has the name")
	}
}

func TestAChangelogWithoutTheReleaseIsRefused(t *testing.T) {
	if steps, err := parseSteps("# Changelog\n\n## Unreleased\n"); err == nil {
		t.Errorf("got the steps %q, want an error", steps)
	}
}
