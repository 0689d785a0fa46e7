package errortext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// A reader finds the values of an error by their shape: quotations, words with digits,
// addresses, proper names, and printed lists and structs. names.go has the exceptions.
//
// A step is a part of a wrapped error, up to the next ": ".
type reader struct {
	text       string
	stepAt     int    // where the present step begins
	author     author // of the present step
	databaseAt int    // where the database's error begins, if author is database
}

// read appends the values to found. They may overlap.
func (r *reader) read(found []plain.Span) []plain.Span {
	text := r.text
	for i := 0; i < len(text); {
		end := i
		for end < len(text) && text[end]-'a' <= 'z'-'a' {
			end++
		}
		if end < len(text) && text[end] == ' ' && (end-i < minHex || !isHex(text[i:end])) { // most words are such
			i = end + 1
			continue
		}
		part, isValue := r.next(i)
		if isValue {
			found = appendAroundCode(found, text, part)
		}
		i = part.End
	}
	return found
}

// next reads the word, quotation or sign at i. A value can begin before i.
func (r *reader) next(i int) (part plain.Span, isValue bool) {
	text := r.text
	if mayQuote(text[i]) {
		if end := r.quotedNameEnd(i); end > i {
			return plain.Span{Begin: i, End: end}, false
		}
		if end := quotedEnd(text, i); end > i {
			return plain.Span{Begin: i, End: end}, true
		}
	}
	if end, digits := tokenEnd(text, i); end > i {
		return r.token(i, end, digits)
	}
	if value := r.valueAtSign(i); value.End > max(i, value.Begin) {
		return value, true
	}
	if text[i] == '\n' {
		r.stepAt = i + 1
		r.author = programmer
	} else if strings.HasPrefix(text[i:], ": ") {
		r.endStep(i)
	}
	_, size := utf8.DecodeRuneInString(text[i:])
	return plain.Span{Begin: i, End: i + size}, false
}

// endStep begins the step after the colon at i. A database's error lasts to the end of the line.
func (r *reader) endStep(i int) {
	if r.author != database {
		r.author = authorAfter(r.text[r.stepAt:i], r.text[i:])
		r.databaseAt = r.stepAt
	}
	r.stepAt = i + len(": ")
}

// token decides about the result of tokenEnd.
func (r *reader) token(begin, end int, digits bool) (part plain.Span, isValue bool) {
	text, word := r.text, r.text[begin:end]
	if n := codeLength(word, text[end:]); n > 0 {
		return plain.Span{Begin: begin, End: len(strings.TrimSuffix(text[:end+n], ":"))}, false
	}
	if hasForm(text[end:], ":9") && strings.HasSuffix(word, ".go") {
		end, _ = wordEnd(text, end+1)
		return plain.Span{Begin: begin, End: end}, false
	}
	if begin == r.stepAt && r.endsWithName() {
		return plain.Span{Begin: begin, End: len(text)}, true
	}
	if !digits {
		return plain.Span{Begin: begin, End: end}, r.isHexValue(begin, end) || r.isProperName(begin, end)
	}
	if kept := r.codeEnd(begin, end); kept > begin {
		return plain.Span{Begin: begin, End: kept}, false
	}
	if key, ok := base64Around(text, begin, end); ok {
		return key, true
	}
	for begin > 0 && strings.IndexByte("+-", text[begin-1]) >= 0 {
		begin--
	}
	return plain.Span{Begin: begin, End: end}, true
}

// tokenEnd is wordEnd for words that hyphens or dots join, such as AB-17 and 1.5s.
func tokenEnd(text string, i int) (end int, digits bool) {
	end, digits = wordEnd(text, i)
	for end > i && end < len(text) && (text[end] == '-' || text[end] == '.') {
		next, more := wordEnd(text, end+1)
		if next == end+1 {
			break
		}
		end, digits = next, digits || more
	}
	return end, digits
}

// valueAtSign returns the value that the sign at i belongs to or announces, or an empty span.
func (r *reader) valueAtSign(i int) plain.Span {
	text, before, after := r.text, r.text[:i], r.text[i+1:]
	switch text[i] {
	case '@': // an e-mail address, or a handle
		if end, _ := tokenEnd(text, i+1); end > i+1 {
			rest := strings.TrimRightFunc(before, func(c rune) bool { return inWord(c) || strings.ContainsRune(".+-%'!#$&*^~", c) })
			return plain.Span{Begin: len(rest), End: end}
		}
	case ':':
		if strings.HasPrefix(after, "//") {
			return plain.Span{Begin: len(strings.TrimRightFunc(before, spaced)), End: fieldEnd(text, i)}
		}
	case '*': // a masked key or card
		if strings.HasPrefix(after, "**") {
			return plain.Span{Begin: len(strings.TrimRightFunc(before, spaced)), End: fieldEnd(text, i)}
		}
	case '=':
		if end, _ := wordEnd(text, i+1); end > i+1 && r.codeEnd(i+1, end) == i+1 && !namesError(lastWord(before)) {
			return plain.Span{Begin: i + 1, End: fieldEnd(text, end)}
		}
	case '[', '{':
		if !isTypeOrIndex(before, after) && (i > r.stepAt || !isTag(text[i:])) {
			return plain.Span{Begin: i + 1, End: closingBracket(text, i)}
		}
	case '(':
		if strings.HasSuffix(before, ")=") || strings.HasSuffix(before, "row contains ") { // the detail of PostgreSQL
			return plain.Span{Begin: i + 1, End: closingBracket(text, i)}
		}
		if hasForm(after, "999) 9") { // an area code
			return plain.Span{Begin: i, End: i + len("(999)")}
		}
	}
	return plain.Span{}
}

// fieldEnd returns the next space outside of quotes, or the punctuation before it.
func fieldEnd(text string, i int) int {
	for i < len(text) && text[i] > ' ' {
		if mayQuote(text[i]) {
			i = max(i, quotedEnd(text, i)-1)
		}
		i++
	}
	return len(strings.TrimRight(text[:i], ":,;.)"))
}

// closingBracket returns the bracket that closes the one at i, or the end of the text.
func closingBracket(text string, i int) int {
	for depth := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '(' || c == '[' || c == '{':
			depth++
		case c == ')' || c == ']' || c == '}':
			depth--
		case mayQuote(c):
			i = max(i, quotedEnd(text, i)-1)
		}
		if depth == 0 {
			return i
		}
	}
	return len(text)
}

// base64Around returns the key or hash that a word with digits is a part of. Its other parts
// may have no digits.
func base64Around(text string, begin, end int) (key plain.Span, ok bool) {
	inKey := func(c byte) bool { return isDigit(c) || isLower(c|0x20) || c == '+' || c == '/' }
	const shortest, longest = 20, 100 // the limit keeps a long path from being read again for each part
	for limit := max(0, begin-longest); begin > limit && inKey(text[begin-1]); {
		begin--
	}
	for limit := min(len(text), end+longest); end < limit && (inKey(text[end]) || text[end] == '='); {
		end++
	}
	return plain.Span{Begin: begin, End: end}, end-begin >= shortest && strings.ContainsFunc(text[begin:end], unicode.IsUpper)
}

// minHex is the length from which a word of the letters a to f counts as an ID. One in 360
// random IDs of this length has no digit.
const minHex = 6

// isHexValue reports whether a word without digits is an ID, or a part of an IPv6 address.
func (r *reader) isHexValue(begin, end int) bool {
	inAddress := (begin > 0 && r.text[begin-1] == ':') || (end+1 < len(r.text) && r.text[end] == ':' && r.text[end+1] != ' ')
	return (end-begin >= minHex || inAddress) && isHex(r.text[begin:end])
}

func isHex(word string) bool {
	for i := range len(word) {
		if word[i]|0x20-'a' > 'f'-'a' && word[i] != '-' {
			return false
		}
	}
	return true
}

// isProperName reports whether a word is like those of "no customer Ann" and "customer Ann
// Lee is unknown". In "call Stripe" it names the step. A step that begins with a capital
// may be German, or a title.
func (r *reader) isProperName(begin, end int) bool {
	text := r.text
	if r.author != programmer || begin <= r.stepAt || !isCapitalized(text[begin:end]) || isKnownWord(text[begin:end]) {
		return false
	}
	before := text[r.stepAt:begin]
	if !isLower(before[0]) || !hasAnySuffix(before, " ", "'", "(") || strings.Contains(before, ". ") {
		return false
	}
	if isStepName(before) {
		return true
	}
	if !strings.HasPrefix(text[end:], " ") {
		return false
	}
	next, _ := tokenEnd(text, end+1)
	return isCapitalized(text[end+1 : next])
}

// endsWithName reports whether the present step is like the last one of "no such customer: Ann Lee".
func (r *reader) endsWithName() bool {
	if r.author != programmer || r.stepAt == 0 || isLower(r.text[r.stepAt]) {
		return false
	}
	for word := range strings.FieldsSeq(r.text[r.stepAt:]) {
		if !isCapitalized(word) || isKnownWord(word) {
			return false
		}
	}
	return statusTextLength(r.text[r.stepAt-1:]) == 0
}

// isCapitalized reports whether a word is like Ann or Jean-Luc, and not like JSON, QueryRow
// or Config.ID.
func isCapitalized(word string) bool {
	begins := true
	for _, c := range word {
		if c != '-' && (!unicode.IsLetter(c) || unicode.IsUpper(c) != begins) {
			return false
		}
		begins = c == '-'
	}
	return word != ""
}

// isStepName reports whether the beginning of a step has the two words that name it, such as
// "load customer". Values usually come after them.
func isStepName(beginning string) bool {
	words := 0
	for word := range strings.FieldsSeq(beginning) {
		if !isFiller(word) {
			words++
		}
		if words == 2 {
			return true
		}
	}
	return false
}

// lastWord returns the word at the end of a text, before any spaces, colons and equals signs.
func lastWord(text string) string {
	end := len(text)
	for end > 0 && (text[end-1] == ' ' || text[end-1] == ':' || text[end-1] == '=') {
		end--
	}
	begin := end
	for begin > 0 && isLower(text[begin-1]|0x20) {
		begin--
	}
	return text[begin:end]
}

// hasForm reports whether a text begins with form, in which 9 stands for any digit.
func hasForm(text, form string) bool {
	for i := range len(form) {
		if i == len(text) || (text[i] != form[i] && (form[i] != '9' || !isDigit(text[i]))) {
			return false
		}
	}
	return true
}

func isDigit(c byte) bool { return c-'0' <= 9 }
func isLower(c byte) bool { return c-'a' <= 'z'-'a' }
