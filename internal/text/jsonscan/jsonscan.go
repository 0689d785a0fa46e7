// Package jsonscan reads JSON from outside in place. encoding/json builds a value for
// each element, which can take seventy times the text's memory.
//
// Every function needs a text that json.Valid has accepted, or a value inside one.
package jsonscan

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// Check returns an error unless text is valid JSON that begins with open, which is '{' or
// '['. It also refuses an object that repeats a name.
func Check(text []byte, open byte) error {
	if !json.Valid(text) {
		return cmp.Or(json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)), errors.New("there are bytes after the JSON value"))
	}
	if first, _ := token(text, 0); text[first] != open {
		return errors.New("it is another kind of value")
	}
	if open == '[' {
		return nil
	}
	n := 0
	for range children(text) {
		n++
	}
	names := make([]int, 0, n/2)
	for start := range children(text) {
		n--
		if n%2 == 1 {
			names = append(names, start)
		}
	}
	slices.SortFunc(names, func(a, b int) int { return compare(text, a, b) })
	for i := 1; i < len(names); i++ {
		if compare(text, names[i-1], names[i]) == 0 {
			return fmt.Errorf("the member %s occurs twice", plain.Quote(string(appendText(nil, text, names[i]))))
		}
	}
	return nil
}

// Members yields the name and the value of each member of an object, in order.
func Members(object []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		var name []byte
		isName := false
		for start, end := range children(object) {
			isName = !isName
			if isName {
				name = appendText(name[:0], object, start)
			} else if !yield(string(name), object[start:end:end]) {
				return
			}
		}
	}
}

// Elements yields the elements of an array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for start, end := range children(array) {
			if !yield(array[start:end:end]) {
				return
			}
		}
	}
}

// children yields where the elements of an array begin and end. For an object it yields
// names and values in turn.
func children(text []byte) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for _, at := token(text, 0); ; {
			start, _ := token(text, at)
			if text[start] == '}' || text[start] == ']' {
				return
			}
			at = valueEnd(text, start)
			if !yield(start, at) {
				return
			}
		}
	}
}

// stringEnd returns where the string ends that begins at an offset.
func stringEnd(text []byte, at int) int {
	for at++; text[at] != '"'; at++ {
		if text[at] == '\\' {
			at++
		}
	}
	return at + 1
}

// valueEnd returns where the next value ends.
func valueEnd(text []byte, at int) int {
	start, end := token(text, at)
	if text[start] != '{' && text[start] != '[' {
		return end
	}

	// Inside, only brackets and strings matter.
	for depth := 1; depth > 0; {
		switch text[end] {
		case '"':
			end = stringEnd(text, end)
			continue
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		end++
	}
	return end
}

// token returns where the next bracket, string, number or word begins and ends. It skips
// commas and colons like spaces. After the last token, start is len(text).
func token(text []byte, at int) (start, end int) {
	for at < len(text) && isBetween(text[at]) {
		at++
	}
	if at == len(text) {
		return at, at
	}
	end = at + 1
	switch text[at] {
	case '{', '}', '[', ']':
	case '"':
		end = stringEnd(text, at)
	default:
		for end < len(text) && !isBetween(text[end]) && text[end] != '}' && text[end] != ']' {
			end++
		}
	}
	return at, end
}

func isBetween(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

// endOfString is less than every character.
const endOfString rune = -1

// char returns the character of a string at an offset, and the offset of the next one.
// As in encoding/json, an invalid byte and half a surrogate pair are U+FFFD.
func char(text []byte, at int) (r rune, next int) {
	switch c := text[at]; {
	case c == '"':
		return endOfString, at + 1
	case c != '\\':
		r, n := utf8.DecodeRune(text[at:])
		return r, at + n
	case text[at+1] != 'u':
		return rune(escaped[bytes.IndexByte([]byte(escapes), text[at+1])]), at + 2
	}
	r = codeUnit(text[at:])
	if !utf16.IsSurrogate(r) {
		return r, at + 6
	}
	if bytes.HasPrefix(text[at+6:], []byte(`\u`)) {
		r = utf16.DecodeRune(r, codeUnit(text[at+6:]))
		if r != utf8.RuneError {
			return r, at + 12
		}
	}
	return utf8.RuneError, at + 6
}

// After a backslash, escapes[i] stands for escaped[i].
const escapes, escaped = `"\bfnrt/`, "\"\\\b\f\n\r\t/"

// codeUnit returns the number of the \uXXXX with which text begins.
func codeUnit(text []byte) rune {
	var unit [2]byte
	_, _ = hex.Decode(unit[:], text[2:6]) // the text is valid
	return rune(unit[0])<<8 | rune(unit[1])
}

// appendText appends the characters of the string that begins at an offset.
func appendText(to, text []byte, at int) []byte {
	for r, at := char(text, at+1); r != endOfString; r, at = char(text, at) {
		to = utf8.AppendRune(to, r)
	}
	return to
}

// compare compares the strings that begin at two offsets, as Go compares their UTF-8.
func compare(text []byte, a, b int) int {
	var x, y rune
	for a, b = a+1, b+1; x == y && x != endOfString; {
		x, a = char(text, a)
		y, b = char(text, b)
	}
	return cmp.Compare(x, y)
}
