package operate

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file reads the texts of errors. People without the right to see data get only
// their patterns. So where a text can be read in two ways, more of it is hidden.

// ellipsis stands for the parts of an error that differ between messages.
const ellipsis = "…"

// causeWords is the least number of words that SplitError returns as the innermost
// error. "EOF" alone says little, and so does "B7" in "no such article: B7".
const causeWords = 3

// SplitError splits the text of a wrapped error, "outer: inner", into its innermost
// error and the rest. It never splits quoted text. The database has only the text. The
// result is for reading; no worker's decision depends on it.
func SplitError(text string) (inner, outer string) {
	text = oneLine(text)
	lastWords := len(text) // the space before the last causeWords words
	for range causeWords {
		lastWords = strings.LastIndexByte(text[:max(lastWords, 0)], ' ')
	}
	at := 0
	for i, depth := 0, 0; i < lastWords; i++ {
		if text[i]-'a' <= 'z'-'a' { // most are
			continue
		}
		switch c := text[i]; c {
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			depth--
		case ':':
			if depth <= 0 && text[i+1] == ' ' {
				at = i + 2
			}
		default:
			if mayQuote(c) {
				i = max(i, quotedEnd(text, i)-1)
			}
		}
	}
	return text[at:], strings.TrimSuffix(text[:at], ": ")
}

// oneLine separates the words of a text by one space.
func oneLine(text string) string {
	plain := !strings.Contains(text, "  ") && len(strings.TrimSpace(text)) == len(text)
	for i := 0; plain && i < len(text); i++ {
		plain = text[i]-' ' <= '~'-' '
	}
	if plain {
		return text
	}
	return strings.Join(strings.Fields(text), " ")
}

// Pattern replaces the parts of a text that differ between messages by an ellipsis:
// quoted text, UUIDs, and words with digits. The error codes of databases stay.
func Pattern(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for at := 0; at < len(text); {
		begin, end := nextHidden(text, at)
		if b.WriteString(text[at:begin]); begin < end {
			b.WriteString(ellipsis)
		}
		at = end
	}
	return b.String()
}

// Differing returns the parts of the innermost error that its pattern hides, in their
// order. Quoted text keeps its quotes.
func Differing(errorText string) (parts []string) {
	text, _ := SplitError(errorText)
	for begin, end := nextHidden(text, 0); begin < end; begin, end = nextHidden(text, end) {
		parts = append(parts, text[begin:end])
	}
	return parts
}

func innerPattern(text string) string {
	inner, _ := SplitError(text)
	return Pattern(inner)
}

// causeID returns the same short text for all errors whose innermost errors have the same
// pattern. The pattern can't select them: an ellipsis also matches the words of other errors.
func causeID(text string) string { return patternID(innerPattern(text)) }

func patternID(pattern string) string {
	sum := sha256.Sum256([]byte(pattern))
	return hex.EncodeToString(sum[:6])
}

// nextHidden returns the first part from i on that a pattern hides. If there is none,
// both results are len(text).
func nextHidden(text string, i int) (begin, end int) {
	for i < len(text) {
		if text[i] == ' ' {
			i++
			continue
		}
		if mayQuote(text[i]) {
			if end := quotedEnd(text, i); end > i {
				return i, end
			}
		}
		end, digits := wordEnd(text, i)
		switch {
		case end == i:
			_, size := utf8.DecodeRuneInString(text[i:])
			end += size
		case end-i == 8 && isUUID(text[i:]):
			end, _ = wordEnd(text, i+uuidLength)
			return i, end
		case digits:
			return i, end
		case text[i] == 'E' || text[i] == 'S':
			end += codeLength(text[i:end], text[end:])
		}
		i = end
	}
	return i, i
}

// wordEnd returns the end of the word that begins at i, and whether it has a digit.
func wordEnd(text string, i int) (end int, digits bool) {
	for i < len(text) {
		r, size := rune(text[i]), 1
		if lower := r | 0x20; lower >= 'a' && lower <= 'z' { // most are
			i++
			continue
		}
		if r == ' ' {
			break
		}
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRuneInString(text[i:])
		}
		if !inWord(r) {
			break
		}
		i, digits = i+size, digits || unicode.IsNumber(r)
	}
	return i, digits
}

// inWord reports whether r is a part of words. Persian has U+200C within them.
func inWord(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsNumber(r) || r == '_' || r >= utf8.RuneSelf && (unicode.IsMark(r) || r == '\u200c')
}

const uuidLength = 36

func isUUID(text string) bool {
	return len(text) >= uuidLength && text[8] == '-' && strings.Trim(text[:uuidLength], "0123456789abcdefABCDEF-") == ""
}

// codeLength returns the length of the database's error code with which rest begins,
// or 0. word stands before it. These are the forms of the drivers: "SQLSTATE 23505",
// "Error 1062 (23000)" and "Error 1062:".
func codeLength(word, rest string) int {
	var forms []string // 9 stands for a digit, and A for a digit or a capital
	switch word {
	case "SQLSTATE":
		forms = []string{" AAAAA"}
	case "Error":
		forms = []string{" 9999 (AAAAA)", " 9999:"}
	}
next:
	for _, form := range forms {
		if len(rest) < len(form) {
			continue
		}
		for i, want := range []byte(form) {
			c := rest[i]
			if digit := c >= '0' && c <= '9'; c != want && !(want == '9' && digit) && !(want == 'A' && (digit || c >= 'A' && c <= 'Z')) {
				continue next
			}
		}
		if end, _ := wordEnd(rest, len(form)); end == len(form) {
			return end
		}
	}
	return 0
}

// mayQuote reports whether a quotation mark can begin with this byte.
func mayQuote(c byte) bool { return quoteBytes[c] }

var quoteBytes = [256]bool{'"': true, '\'': true, '`': true, 0xc2: true, 0xe2: true, 0xe3: true}

// closingMarks returns the marks that end a quotation, or "" if r begins none. They
// differ by language: “a”, „a“, ”a”, «a», »a«.
func closingMarks(r rune) string {
	switch r {
	case '"':
		return `"`
	case '\'':
		return "'"
	case '`':
		return "`"
	case '“', '”':
		return "”"
	case '„':
		return "“”"
	case '‘', '’':
		return "’"
	case '‚':
		return "‘’"
	case '«':
		return "»"
	case '»':
		return "«»"
	case '‹':
		return "›"
	case '›':
		return "‹›"
	case '「':
		return "」"
	case '『':
		return "』"
	}
	return ""
}

// quotedEnd returns the end of the quoted text that begins at i, or i if none does. A
// quotation that is never closed ends with the text, which may have been cut.
//
// The text is read in two ways: with escaped quotes, as Go writes them, and without. What
// either way takes for quoted, is quoted.
func quotedEnd(text string, i int) int {
	for end := unescapedEnd(text, i); i < end; {
		i = max(i+1, escapedEnd(text, i))
	}
	return i
}

// escapedEnd is quotedEnd for a text in which the first closing mark ends a quotation,
// unless a backslash escapes it.
func escapedEnd(text string, i int) int {
	if !mayQuote(text[i]) {
		return i
	}
	open, size := utf8.DecodeRuneInString(text[i:])
	closing := closingMarks(open)
	if closing == "" || (open == '\'' || open == '’') && followsWord(text, i) {
		return i
	}
	escaped := false
	for j, r := range text[i+size:] {
		if !escaped && (r == open || r >= utf8.RuneSelf) && strings.ContainsRune(closing, r) {
			return i + size + j + utf8.RuneLen(r)
		}
		escaped = !escaped && r == '\\' && (open == '"' || open == '\'')
	}
	return len(text)
}

// unescapedEnd is quotedEnd for the texts of databases, which don't escape quotes in
// values: 'O'Brien', "a 5" nail". The characters around a mark decide what it is.
func unescapedEnd(text string, i int) int {
	open, size := utf8.DecodeRuneInString(text[i:])
	closing := closingMarks(open)
	if closing == "" || (open == '\'' || open == '’') && followsWord(text, i) && !nextCloses(text, i+size, open) {
		return i
	}
	inner := 0 // quotations within this one
	for j := i + size; j < len(text); j += size {
		if c := text[j]; !mayQuote(c) {
			if size = 1; c == '\\' && j+1 < len(text) && (text[j+1] == '\\' || rune(text[j+1]) == open) {
				size = 2
			}
			continue
		}
		var r rune
		r, size = utf8.DecodeRuneInString(text[j:])
		closes := strings.ContainsRune(closing, r)
		if !closes && r != open {
			continue
		}
		before, after := around(text, j, size)
		switch {
		case !closes:
			inner++
		case spaced(before) && spaced(after): // an apostrophe
		case r == open && (spaced(after) || before == ' ' && !strings.ContainsRune(" ,:;.)]}", after)):
			inner++
		case after == r && r < utf8.RuneSelf && inner == 0: // SQL doubles a quote
			size *= 2
		case inner > 0:
			inner--
		case !nextCloses(text, j+size, r):
			return j + size
		}
	}
	return len(text)
}

// around returns the characters before and after a mark. Outside of the text are spaces.
func around(text string, i, size int) (before, after rune) {
	before, after = ' ', ' '
	if i > 0 {
		before, _ = utf8.DecodeLastRuneInString(text[:i])
	}
	if i+size < len(text) {
		after, _ = utf8.DecodeRuneInString(text[i+size:])
	}
	return before, after
}

// spaced reports whether r is part of a word in a script that puts spaces around
// quotations. Chinese and Japanese, from U+2E80 on, don't.
func spaced(r rune) bool { return r < 0x2e80 && inWord(r) }

// nextCloses reports whether the next mark from i on stands at the end of a word.
func nextCloses(text string, i int, mark rune) bool {
	n := strings.IndexRune(text[i:], mark)
	if n < 0 {
		return false
	}
	before, after := around(text, i+n, utf8.RuneLen(mark))
	return spaced(before) && !inWord(after)
}

// followsWord reports whether the mark at i may be an apostrophe, as in "can't". After the
// prefix of a literal it begins a quotation: b'…', E'…', _binary'…'.
func followsWord(text string, i int) bool {
	word := text[len(strings.TrimRightFunc(text[:i], spaced)):i]
	return word != "" && word[0] != '_' && (len(word) > 1 || !strings.Contains("bBeENruUxX", word))
}
