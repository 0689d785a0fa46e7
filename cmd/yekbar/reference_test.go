package main

import (
	"fmt"
	"os"
	"path/filepath"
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

// commandOnPage matches a command in a sentence or in an indented block. Other tests run the transcripts.
var commandOnPage = regexp.MustCompile("(?m)(?:`|^ {4,})(yekbar [^`#|\n]+)")

func TestTheManualNamesCommandsAndFlagsThatExist(t *testing.T) {
	t.Parallel()
	parser := must.Get(new(program).parser())

	checked := 0
	for _, page := range must.Get(filepath.Glob("../../docs/*/*.md")) {
		for _, command := range commandOnPage.FindAllSubmatch(must.Get(os.ReadFile(page)), -1) {
			checked++
			if err := checkCommandsIn(parser, string(command[1])); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
	if checked < 200 {
		t.Errorf("only %d commands were found", checked)
	}
}
