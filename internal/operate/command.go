package operate

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/words"
)

// aboutMessages are the commands whose second argument is a message's ID.
var aboutMessages = []string{"show", "replay", "discard", "restore", "now", "resolve"}

// command returns a yekbar command that a person can paste into a shell. A command
// about messages must name one; for several or all, use commandWith.
func (o *Operator) command(parts ...string) string {
	if len(parts) < 4 || parts[0] == "outbox" || !slices.Contains(aboutMessages, parts[1]) {
		return o.commandWith(parts, nil)
	}
	return o.commandWith(parts[:2], parts[2:4], parts[4:]...)
}

// commandWith is command for arguments that may look like flags: a message may have
// the ID --all.
func (o *Operator) commandWith(command, arguments []string, flags ...string) string {
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		return "yekbar" + shellWords(command, flags) + o.Flags + " --" + shellWords(arguments)
	}
	return "yekbar" + shellWords(command, arguments, flags) + o.Flags
}

// shellWords returns the words in quotes, each after a space.
func shellWords(lists ...[]string) string {
	var b strings.Builder
	for _, w := range slices.Concat(lists...) {
		b.WriteString(" " + words.ShellQuote(w))
	}
	return b.String()
}
