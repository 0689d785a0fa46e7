package errortext

import (
	"strings"
	"unicode/utf8"
)

// This file finds the ends of quotations.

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
// The text is read in two ways: with escaped quotes, as Go writes them, and without. A part
// counts as quoted if either reading says so.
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
	if closing == "" || ((open == '\'' || open == '’') && followsWord(text, i)) {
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
// values: 'O'Brien', "a 5" nail". The characters around a mark decide whether it opens or closes.
func unescapedEnd(text string, i int) int {
	open, size := utf8.DecodeRuneInString(text[i:])
	closing := closingMarks(open)
	if closing == "" || ((open == '\'' || open == '’') && followsWord(text, i) && !nextCloses(text, i+size, open)) {
		return i
	}
	inner := 0 // quotations within this one
	for j := i + size; j < len(text); j += size {
		if c := text[j]; !mayQuote(c) {
			size = 1
			if c == '\\' && j+1 < len(text) && (text[j+1] == '\\' || rune(text[j+1]) == open) {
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
		case r == open && (spaced(after) || (before == ' ' && !strings.ContainsRune(" ,:;.)]}", after))):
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
