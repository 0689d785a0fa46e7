package words

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable reports whether a terminal shows r as it is. It allows the zero-width
// joiners, which several scripts need. Other format characters could reverse the
// direction of the text.
func Printable(r rune) bool {
	return unicode.IsPrint(r) || r == '\u200c' || r == '\u200d'
}

// Safe escapes characters that could control a terminal, and also tabs and the ends
// of lines: they would let a value pass for a line of the program.
func Safe(s string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD"):
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case Printable(r):
			b.WriteRune(r)
		default:
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		}
	}
	return b.String()
}

// ShellQuote returns s as one word for a POSIX shell.
func ShellQuote(s string) string {
	plain := func(r rune) bool {
		return (r < 0x80 && (unicode.IsLetter(r) || unicode.IsDigit(r))) || strings.ContainsRune("-_./:=@,+%", r)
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
