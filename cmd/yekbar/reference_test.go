package main

import (
	"fmt"
	"maps"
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

const referencePage = "../../docs/reference/commands.md"

// The table of jobs is written by hand. It names exactly the commands that exist.
func TestTheReferenceHasEachCommand(t *testing.T) {
	t.Parallel()
	_, table, _ := strings.Cut(string(must.Get(os.ReadFile(referencePage))), "## Which command for which job")
	table, _, _ = strings.Cut(table, "\n## ")

	var named []string
	for _, code := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(table, -1) {
		named = append(named, code[1])
	}

	var existing []string
	for _, command := range must.Get(new(program).parser()).Model.Leaves(true) {
		existing = append(existing, command.Path())
	}

	slices.Sort(named)
	slices.Sort(existing)
	if !slices.Equal(named, existing) {
		t.Errorf("%s has jobs for the commands\n%q\nwant\n%q", referencePage, named, existing)
	}
}

func TestTheReferenceHasEachVariable(t *testing.T) {
	t.Parallel()
	commands := must.Get(new(program).parser()).Model.Leaves(true)
	generated.Check(t, referencePage, variablesSection(commands))
}

// variablesSection lists the environment variables, each with its flag and the commands that read it.
func variablesSection(commands []*kong.Node) string {
	flagOf := map[string]string{}
	readers := map[string][]string{}
	for _, command := range commands {
		for _, flag := range command.Flags {
			for _, variable := range flag.Envs {
				flagOf[variable] = flag.Name
				readers[variable] = append(readers[variable], "`"+command.Path()+"`")
			}
		}
	}

	var section strings.Builder
	section.WriteString("\n## Environment variables\n\n| variable | stands for | in the commands |\n|---|---|---|\n")
	for _, variable := range slices.Sorted(maps.Keys(flagOf)) {
		names := strings.Join(readers[variable], ", ")
		if len(readers[variable]) > len(commands)/3 {
			names = "most that have the flag"
		}
		fmt.Fprintf(&section, "| `%s` | `--%s` | %s |\n", variable, flagOf[variable], names)
	}
	return section.String()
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
	if checked < 100 {
		t.Errorf("only %d commands were found", checked)
	}
}
