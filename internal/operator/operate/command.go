package operate

import (
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Command is a next step, named as the program names it.
type Command struct {
	Name  string   // such as "dead show"
	Args  []string // such as the consumer and the message's ID
	IDs   []string // follow Args in a command about several messages
	Flags []string // with their values, as the words of a command line
}

// A Mention names a command in a sentence, without its arguments.
type Mention string

func (m Mention) String() string { return "yekbar " + string(m) }

// An Option is the name of a flag with which a refused change is made anyway.
type Option string

func (o Option) String() string { return "--" + string(o) }

// Run returns the command with these arguments. It leaves out empty ones.
func Run(name string, args ...string) Command {
	return Command{Name: name, Args: slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a == "" })}
}

// With adds flags that take no value.
func (c Command) With(flags ...string) Command {
	c.Flags = slices.Concat(c.Flags, flags)
	return c
}

// Set adds a flag with its value, unless the value is empty.
func (c Command) Set(flag, value string) Command {
	switch {
	case value == "":
		return c
	case looksLikeFlag(value):
		return c.With(flag + "=" + value)
	}
	return c.With(flag, value)
}

// WithReason adds the flag that every change needs.
func (c Command) WithReason() Command { return c.Set("--reason", "TEXT") }

// Page adds the flags for the page of a list that begins after a position.
func (c Command) Page(limit int, after int64) Command {
	return c.Set("--limit", strconv.Itoa(limit)).Set("--after", strconv.FormatInt(after, 10))
}

// Line returns the command as a person can paste it into a shell. connection has the
// flags that name the tables, each after a space.
func (c Command) Line(connection string) string {
	args, ids, flags := shellWords(c.Args), shellWords(c.IDs), shellWords(c.Flags)+connection
	switch { // a message may have the ID --all
	case slices.ContainsFunc(c.Args, looksLikeFlag):
		return "yekbar " + c.Name + flags + " --" + args + ids
	case slices.ContainsFunc(c.IDs, looksLikeFlag):
		return "yekbar " + c.Name + args + flags + " --" + ids
	}
	return "yekbar " + c.Name + args + ids + flags
}

func looksLikeFlag(word string) bool { return strings.HasPrefix(word, "-") }

// shellWords returns the words in quotes, each after a space.
func shellWords(all []string) string {
	var b strings.Builder
	for _, w := range all {
		b.WriteString(" " + words.ShellQuote(w))
	}
	return b.String()
}
