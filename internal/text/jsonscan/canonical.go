package jsonscan

import (
	"cmp"
	"encoding/hex"
	"hash"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// HashCanonical writes the canonical form of a text in UTF-8 to h, without the values at the
// paths of ignore; see Find. An ignored element of an array is left empty.
//
// The form is what json.Marshal of Go 1.26 makes of the decoded text: no spaces, members
// sorted by name, only the last member of a name, and numbers as they are written. Stored
// fingerprints are hashes of it, so it must never change.
func HashCanonical(h hash.Hash, text []byte, ignore []string) {
	n := countMembers(text)
	c := &canonical{text: text, hash: h, out: make([]byte, 0, min(2*len(text), flushAt+16)), members: make([]member, 0, n), open: make([]int, 0, n)}
	c.index(0)
	c.value(0, ignore)
	h.Write(c.out)
}

// flushAt is how many bytes are hashed at once.
const flushAt = 4 << 10

type canonical struct {
	text []byte
	hash hash.Hash
	out  []byte // not hashed yet

	// members has those of all objects, in the order of the text. With it, an object
	// finds its members without reading their values, which would take quadratic time
	// in a deeply nested text.
	members []member
	open    []int // where the names of the objects begin that are being written
}

// A member has the offsets at which its name begins and its value ends.
type member struct{ name, end int }

func countMembers(text []byte) (n int) {
	for at := 0; at < len(text); {
		start, end := token(text, at)
		if slices.Contains(text[at:start], ':') {
			n++
		}
		at = end
	}
	return n
}

// index adds the members inside the next value to c.members, and returns where it ends.
func (c *canonical) index(at int) int {
	first, at := token(c.text, at)
	for c.text[first] == '{' || c.text[first] == '[' {
		start, end := token(c.text, at)
		switch {
		case c.text[start] == '}' || c.text[start] == ']':
			return end
		case c.text[first] == '[':
			at = c.index(start)
		default:
			i := len(c.members)
			c.members = append(c.members, member{name: start})
			at = c.index(end)
			c.members[i].end = at
		}
	}
	return at
}

// value writes the next value, and returns where it ends.
func (c *canonical) value(at int, ignore []string) int {
	start, end := token(c.text, at)
	switch c.text[start] {
	case '{':
		return c.object(end, ignore)
	case '[':
		return c.array(end, ignore)
	case '"':
		c.string(start)
	default:
		for _, b := range c.text[start:end] {
			c.write(b)
		}
	}
	return end
}

func (c *canonical) array(at int, ignore []string) int {
	c.write('[')
	var index []byte
	for n := 0; ; n++ {
		start, end := token(c.text, at)
		if c.text[start] == ']' {
			c.write(']')
			return end
		}
		if n > 0 {
			c.write(',')
		}
		if len(ignore) > 0 {
			index = strconv.AppendInt(index[:0], int64(n), 10)
		}
		if slices.Contains(ignore, string(index)) {
			at = valueEnd(c.text, start)
		} else {
			at = c.value(start, inside(ignore, string(index)))
		}
	}
}

func (c *canonical) object(at int, ignore []string) int {
	outer := len(c.open)
	var name []byte
	start, end := token(c.text, at)
	for c.text[start] != '}' {
		if len(ignore) > 0 {
			name = appendText(name[:0], c.text, start)
		}
		if !slices.ContainsFunc(ignore, func(s string) bool { return s == string(name) }) {
			c.open = append(c.open, start)
		}
		i, _ := slices.BinarySearchFunc(c.members, start, func(m member, at int) int { return cmp.Compare(m.name, at) })
		start, end = token(c.text, c.members[i].end)
	}
	names := c.open[outer:]
	slices.SortFunc(names, func(a, b int) int { return cmp.Or(compare(c.text, a, b), b-a) }) // the last one first
	names = slices.CompactFunc(names, func(a, b int) bool { return compare(c.text, a, b) == 0 })
	c.write('{')
	for i, at := range names {
		if i > 0 {
			c.write(',')
		}
		if len(ignore) > 0 {
			name = appendText(name[:0], c.text, at)
		}
		after := c.string(at)
		c.write(':')
		c.value(after, inside(ignore, string(name)))
	}
	c.write('}')
	c.open = c.open[:outer]
	return end
}

// string writes the string that begins at an offset, and returns where it ends.
func (c *canonical) string(at int) int {
	c.write('"')
	r, at := char(c.text, at+1)
	for ; r != endOfString; r, at = char(c.text, at) {
		switch {
		case r == '"', r == '\\', r == '\b', r == '\f', r == '\n', r == '\r', r == '\t':
			c.out = append(c.out, '\\', escapes[strings.IndexRune(escaped, r)])
		case r < ' ', r == '<', r == '>', r == '&', r == '\u2028', r == '\u2029':
			c.out = hex.AppendEncode(append(c.out, `\u`...), []byte{byte(r >> 8), byte(r)})
		default:
			c.out = utf8.AppendRune(c.out, r)
		}
		c.flushIfFull()
	}
	c.write('"')
	return at
}

func (c *canonical) write(b byte) {
	c.out = append(c.out, b)
	c.flushIfFull()
}

func (c *canonical) flushIfFull() {
	if len(c.out) >= flushAt {
		c.hash.Write(c.out)
		c.out = c.out[:0]
	}
}
