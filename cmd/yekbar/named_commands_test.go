package main

import (
	"errors"
	"fmt"
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/sourcetext"
)

// A text may mention a command, as in "yekbar dead restore takes it back". Then the command and its
// flags must exist. Or it tells a person to run the command. Then the parser must accept it as it is.

var (
	namedCommand = regexp.MustCompile(`(?m)([Rr]un:? |^    )?\byekbar [a-z]`)
	shellWord    = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
	exportedURL  = regexp.MustCompile(`export YEKBAR_(BROKER|DATABASE)=`)
	placeholder  = regexp.MustCompile(`^(%\S+|[A-Z]+|\$\S+)$`)
)

// notCommands begin like a command, but are names of locks, or prose.
var notCommands = []string{"yekbar open", "yekbar clean", "yekbar batch]", "yekbar changed rows", "yekbar claim ", "yekbar outbox\x00", "yekbar can't", "yekbar runs", "yekbar verify)"}

func TestAdviceNamesCommandsThatTheProgramAccepts(t *testing.T) {
	t.Parallel()
	parser := must.Get(new(program).parser())

	checked := 0
	for _, file := range must.Get(sourcetext.Parse("../..", sourcetext.IsProduct)) {
		for _, text := range append(sourcetext.Texts(file.File), builtCommands(file.File)...) {
			checked += len(namedCommand.FindAllString(text, -1))
			if err := checkCommandsIn(parser, text); err != nil {
				t.Errorf("%s: %v", file.Path, err)
			}
		}
	}
	if checked < 200 {
		t.Errorf("only %d commands were found", checked)
	}

	for _, wrong := range []string{
		"see yekbar repair", "see yekbar dead list --fast", "run yekbar dead revive", "then run yekbar resume %s. It goes on",
		"use yekbar consumers confirm --identity --reason TEXT", "Examples:\n\n    yekbar audit --limit many",
	} {
		if checkCommandsIn(parser, wrong) == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

func checkCommandsIn(parser *kong.Kong, text string) error {
	var errs []error
	text = strings.ReplaceAll(text, "\\\n", "")
	for _, at := range namedCommand.FindAllStringSubmatchIndex(text, -1) {
		start := max(at[0], at[3])
		lead := text[at[0]:start]
		line, _, _ := strings.Cut(text[start:], "\n")
		if slices.ContainsFunc(notCommands, func(other string) bool { return strings.HasPrefix(line, other) }) {
			continue
		}

		// The prose of a help text leaves the arguments to its examples.
		isExample := lead == "    " && strings.Contains(text[:start], "Examples:")
		isOrder := strings.TrimSpace(lead) != "" && !strings.Contains(text, "Examples:")

		args, err := cutCommand(parser.Model.Node, line, isExample)
		for _, variable := range exportedURL.FindAllStringSubmatch(text[:start], -1) {
			args = append(args, "--"+strings.ToLower(variable[1]), "URL")
		}
		if err == nil && (isExample || isOrder || slices.Contains(args, "--reason")) {
			err = parseAsTyped(parser, args)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%.100q: %w", line, err))
		}
	}
	return errors.Join(errs...)
}

func parseAsTyped(parser *kong.Kong, args []string) error {
	// "Run yekbar recover" means a procedure of five steps. Typed like that, the program refers to them.
	if slices.Contains(args, "--help") || slices.Equal(args, []string{"recover"}) {
		return nil
	}
	_, err := parser.Parse(args)

	// A parser remembers which flags it has seen, and a new one for each command would take seconds.
	return errors.Join(err, kong.Visit(parser.Model, func(node kong.Visitable, next kong.Next) error {
		if value, ok := node.(*kong.Value); ok {
			value.Set = false
		}
		return next(nil)
	}))
}

// cutCommand returns the arguments of the command at the beginning of a line. In a sentence, the
// command ends with a punctuation mark, or before a word of prose.
func cutCommand(command *kong.Node, line string, isExample bool) (args []string, _ error) {
	var awaitsValue *kong.Flag
	for _, typed := range shellWord.FindAllString(line, -1)[1:] {
		word := typed
		if !isExample {
			word = strings.TrimRight(typed, `.,;:)"?`)
		}
		child := slices.IndexFunc(command.Children, func(c *kong.Node) bool { return c.Name == strings.TrimSuffix(word, sourcetext.Unknown) })

		switch {
		case awaitsValue != nil:
			args = append(args, valueFor(awaitsValue, word))
			awaitsValue = nil
		case child >= 0:
			command = command.Children[child]
			args = append(args, command.Name)
		case len(args) == 0:
			return nil, errors.New("there is no such command")
		case word == "--", word == "|", word == ">", word == "<", word == "#":
			return args, nil
		case strings.HasPrefix(word, "--"):
			word = strings.TrimSuffix(word, sourcetext.Unknown)
			name, _, hasValue := strings.Cut(word[2:], "=")
			flags := slices.Concat(command.AllFlags(false)...)
			i := slices.IndexFunc(flags, func(f *kong.Flag) bool { return f.Name == name })
			if i < 0 {
				return nil, fmt.Errorf("there is no flag --%s", name)
			}
			if !flags[i].IsBool() && !hasValue {
				awaitsValue = flags[i]
			}
			args = append(args, word)
		case placeholder.MatchString(word):
			args = append(args, "1")
		case isExample:
			args = append(args, word)
		default:
			return args, nil
		}

		if !isExample && strings.ContainsAny(typed[len(typed)-1:], `.,;:)"?`) {
			break
		}
	}
	return args, nil
}

// valueFor fills in a placeholder, as a person would.
func valueFor(flag *kong.Flag, word string) string {
	switch {
	case !placeholder.MatchString(word):
		return strings.Trim(word, `'"`)
	case flag.Enum != "":
		return flag.EnumSlice()[0]
	case flag.Target.Type().Name() == "Duration":
		return "1h"
	}
	return "1"
}

// builtCommands returns the commands that a file makes with operate.Run or operate.Mention.
func builtCommands(file *ast.File) (lines []string) {
	ast.Inspect(file, func(n ast.Node) bool {
		line := builtCommand(n)
		if strings.HasPrefix(line, "yekbar ") {
			lines = append(lines, line)
		}
		return line == ""
	})
	return lines
}

func builtCommand(n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return ""
	}
	var args, receiver string
	for _, arg := range call.Args {
		args += " " + sourcetext.Literal(arg)
	}

	inOperate := true
	if method, ok := call.Fun.(*ast.SelectorExpr); ok {
		receiver = builtCommand(method.X)
		inOperate = sourcetext.Name(method.X) == "operate"
	}

	switch name := sourcetext.Name(call.Fun); {
	case inOperate && (name == "Run" || name == "Mention"):
		return "yekbar" + args
	case receiver != "" && (name == "With" || name == "Set"):
		return receiver + args
	case receiver != "" && name == "WithReason":
		return receiver + " --reason TEXT"
	}
	return ""
}
