package protoyekbar

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/yekbar-go/yekbar"
)

// Fingerprint returns a yekbar.Config.Fingerprint that survives marshalling again. It ignores the
// order of fields and of map entries, and the outermost fields with the given numbers.
//
// It uses no schema. So it serves all types of a topic, covers fields that your program doesn't
// know yet, and stays the same when you upgrade a schema or the protobuf library. It has three limits:
//
//   - Some values look like a map or a message, above all a list of messages with only the fields
//     1 and 2. A reused ID is no conflict if nothing but the order in such a value differs.
//   - A copy is a conflict if it encodes a value in another way, such as a list that is not packed.
//   - A payload with more than 32 levels of messages is compared only with other such payloads.
func Fingerprint(ignore ...protowire.Number) func(*yekbar.Message) []byte {
	ignore = slices.Compact(slices.Sorted(slices.Values(ignore)))
	numbers := sha256.Sum256(fmt.Appendf(nil, "%d", ignore))
	return func(m *yekbar.Message) []byte {
		content := unframe(m.Payload)
		hash := sha256.New()
		var s sorter
		if isMessage(content) {
			content = bytes.Clone(content)
			s.sort(content, 0)
			for _, f := range fieldsOf(content) {
				if !slices.Contains(ignore, f.number()) {
					hash.Write(f)
				}
			}
		} else {
			hash.Write(content)
		}

		tag := tagProtobuf
		if s.deep {
			tag = tagDeepProtobuf
		}
		return slices.Concat([]byte{tag}, numbers[:4], hash.Sum(nil)[:16])
	}
}

// A tag names a way to hash. Claims store the result, so any change needs another tag.
const (
	tagProtobuf     byte = 4 // fields are sorted down to shallowDepth
	tagDeepProtobuf byte = 5 // the payload has fields to sort below that
)

const (
	shallowDepth = 32
	// maxDepth limits the work for a deeply nested payload. Deeper values are compared byte for
	// byte. Each level of a google.protobuf.Struct takes three.
	maxDepth = 512
)

// A field is the valid encoding of a tag and a value.
type field []byte

func (f field) number() protowire.Number {
	number, _, _ := protowire.ConsumeTag(f)
	return number
}

// inner returns the field's value if that looks like a message. Text can be a valid message by
// chance, as "0181" is, and must keep its order.
func (f field) inner() (message []byte, ok bool) {
	_, kind, size := protowire.ConsumeTag(f)
	if kind != protowire.BytesType {
		return nil, false
	}
	value, _ := protowire.ConsumeBytes(f[size:])
	isText := len(value) > 0 && !slices.ContainsFunc(value, func(b byte) bool { return b < ' ' }) && utf8.Valid(value)
	return value, !isText && isMessage(value)
}

// isEntry reports whether a field looks like an entry of a map: a key as field 1 and a value as
// field 2. Some libraries leave out either one if it is zero.
func (f field) isEntry() bool {
	rest, ok := f.inner()
	if !ok {
		return false
	}
	rest = rest[len(f.key()):]
	if number, _, size := protowire.ConsumeField(rest); number == 2 {
		rest = rest[size:]
	}
	return len(rest) == 0
}

// key returns the first field of an inner message if it has the number 1, or nil.
func (f field) key() []byte {
	_, _, tagSize := protowire.ConsumeTag(f)
	entry, _ := protowire.ConsumeBytes(f[tagSize:])
	if number, _, size := protowire.ConsumeField(entry); number == 1 {
		return entry[:size]
	}
	return nil
}

func isMessage(b []byte) bool {
	for len(b) > 0 {
		_, _, size := protowire.ConsumeField(b)
		if size < 0 {
			return false
		}
		b = b[size:]
	}
	return true
}

// fieldAt returns the field that begins at an offset of a valid message.
func fieldAt(message []byte, offset uint32) field {
	_, _, size := protowire.ConsumeField(message[offset:])
	return message[offset:][:size]
}

// fieldsOf returns the fields of a valid message, with their offsets.
func fieldsOf(message []byte) iter.Seq2[uint32, field] {
	return func(yield func(uint32, field) bool) {
		for offset := uint32(0); int(offset) < len(message); {
			f := fieldAt(message, offset)
			if !yield(offset, f) {
				return
			}
			offset += uint32(len(f))
		}
	}
}

// A sorter sorts the fields of one payload. A field can be as short as two bytes, so it keeps only
// their offsets, and uses the same memory for all inner messages.
type sorter struct {
	offsets []uint32
	sorted  []byte
	deep    bool // a message below shallowDepth has several fields
}

// sort puts the fields of a message in the order of their numbers, and the entries of maps in the
// order of their keys. It works in place, because that changes no length.
func (s *sorter) sort(message []byte, depth int) {
	count := 0
	for _, f := range fieldsOf(message) {
		count++
		if inner, ok := f.inner(); ok && depth < maxDepth {
			s.sort(inner, depth+1)
		}
	}
	if count < 2 {
		return
	}
	s.deep = s.deep || depth > shallowDepth

	s.offsets = slices.Grow(s.offsets[:0], count)
	for offset := range fieldsOf(message) {
		s.offsets = append(s.offsets, offset)
	}
	sortOffsets(message, s.offsets)
	if slices.IsSorted(s.offsets) {
		return
	}

	s.sorted = slices.Grow(s.sorted[:0], len(message))
	for _, offset := range s.offsets {
		s.sorted = append(s.sorted, fieldAt(message, offset)...)
	}
	copy(message, s.sorted)
}

func sortOffsets(message []byte, offsets []uint32) {
	number := func(offset uint32) protowire.Number { return field(message[offset:]).number() }
	slices.SortFunc(offsets, func(a, b uint32) int { return cmp.Or(cmp.Compare(number(a), number(b)), cmp.Compare(a, b)) })

	first := 0
	for i := range offsets {
		if i+1 == len(offsets) || number(offsets[i+1]) != number(offsets[i]) {
			sortIfMap(message, offsets[first:i+1])
			first = i + 1
		}
	}
}

// sortIfMap sorts fields of one number, if all look like entries and have different keys.
func sortIfMap(message []byte, offsets []uint32) {
	isNoEntry := func(offset uint32) bool { return !fieldAt(message, offset).isEntry() }
	if len(offsets) < 2 || slices.ContainsFunc(offsets, isNoEntry) {
		return
	}

	byKey := func(a, b uint32) int { return bytes.Compare(field(message[a:]).key(), field(message[b:]).key()) }
	slices.SortFunc(offsets, byKey)
	for i := 1; i < len(offsets); i++ {
		if byKey(offsets[i-1], offsets[i]) == 0 {
			slices.Sort(offsets) // it is a list, whose order counts
			return
		}
	}
}
