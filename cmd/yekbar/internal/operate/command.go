package operate

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// aboutMessages are the commands whose second argument is a message's ID.
var aboutMessages = []string{"show", "replay", "discard", "restore", "now", "resolve"}

// command returns a yekbar command that a person can paste into a shell. A command
// about messages must name one; for several or all, use commandWith.
func (o *Operator) command(words ...string) string {
	if len(words) < 4 || words[0] == "outbox" || !slices.Contains(aboutMessages, words[1]) {
		return o.commandWith(words, nil)
	}
	return o.commandWith(words[:2], words[2:4], words[4:]...)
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
		b.WriteString(" " + ShellQuote(w))
	}
	return b.String()
}

// ShellQuote returns s as one word for a POSIX shell.
func ShellQuote(s string) string {
	plain := func(r rune) bool {
		return r < 0x80 && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("-_./:=@,+%", r)
	}
	switch {
	case s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }):
		return s
	case Safe(s) == s:
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	// $'…' is in POSIX since 2024; bash, ksh and zsh have had it for longer.
	var b strings.Builder
	for len(s) > 0 {
		_, size := utf8.DecodeRuneInString(s)
		switch c := s[:size]; {
		case c == `\` || c == "'":
			b.WriteString(`\` + c)
		case size == 1 || Safe(c) == c:
			b.WriteString(Safe(c))
		default: // as bytes: what \u202e means depends on the shell's locale
			for i := range size {
				fmt.Fprintf(&b, `\%03o`, c[i])
			}
		}
		s = s[size:]
	}
	return "$'" + b.String() + "'"
}
