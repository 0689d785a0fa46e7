package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/internal/probe/generated"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// sharedFlags stand once in the reference, not with each command.
var sharedFlags = []string{"database", "schema", "prefix", "lock-wait", "json", "by", "reason"}

var examplesInHelp = regexp.MustCompile(`(?m)^Examples?:\n((?:\n*    .*)+)`)

func TestTheReferenceHasEachCommand(t *testing.T) {
	t.Parallel()
	commands := must.Get(new(program).parser()).Model.Leaves(true)

	var page strings.Builder
	page.WriteString("\n## Flags that most commands have\n\n| flag | meaning |\n|---|---|\n")
	pause := commands[slices.IndexFunc(commands, func(c *kong.Node) bool { return c.Name == "pause" })]
	for _, flag := range pause.Flags {
		if slices.Contains(sharedFlags, flag.Name) {
			fmt.Fprintf(&page, "| `%s` | %s |\n", flag, kong.DefaultHelpValueFormatter(flag.Value))
		}
	}

	for _, command := range commands {
		page.WriteString(referenceOf(command))
	}
	generated.Check(t, "../../docs/reference/commands.md", page.String())
}

// referenceOf returns a command's section: its purpose, the examples of its help, and its own flags.
func referenceOf(command *kong.Node) string {
	section := fmt.Sprintf("\n## yekbar %s\n\n%s\n", command.Path(), command.Help)
	if examples := examplesInHelp.FindStringSubmatch(command.Detail); examples != nil {
		section += examples[1] + "\n"
	}

	var flags []string
	for _, flag := range command.Flags {
		if !flag.Hidden && !slices.Contains(sharedFlags, flag.Name) {
			flags = append(flags, "`--"+flag.Name+"`")
		}
	}
	if len(flags) > 0 {
		section += "\nFlags: " + strings.Join(flags, ", ") + ".\n"
	}
	return section
}
