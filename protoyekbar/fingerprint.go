package protoyekbar

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/yekbar-go/yekbar"
)

// Fingerprint returns a yekbar.Config.Fingerprint that survives marshalling again. It ignores the
// order of fields and of map entries, and the outermost fields with the given numbers.
//
// It uses no schema. So it serves all types of a topic, covers fields that your program doesn't
// know yet, and stays the same when you upgrade a schema or the protobuf library. It has two limits:
//
//   - Some values look like a map or a message, above all a list of messages with only the fields
//     1 and 2. A reused ID is no conflict if nothing but the order in such a value differs.
//   - A copy is a conflict if it encodes a value in another way, such as a list that is not packed.
func Fingerprint(ignore ...protowire.Number) func(*yekbar.Message) []byte {
	ignore = slices.Compact(slices.Sorted(slices.Values(ignore)))
	numbers := sha256.Sum256(fmt.Appendf(nil, "%d", ignore))
	return func(m *yekbar.Message) []byte {
		content := unframe(m.Payload)
		if isMessage(content) {
			fields := sortedFields(bytes.Clone(content), 0)
			content = join(slices.DeleteFunc(fields, func(f field) bool { return slices.Contains(ignore, f.number()) }))
		}
		sum := sha256.Sum256(content)
		return slices.Concat([]byte{tagProtobuf}, numbers[:4], sum[:16])
	}
}

// tagProtobuf names this way to hash. Claims store the result, so any change needs another tag.
const tagProtobuf = 4

// maxDepth limits the work for a deeply nested payload. Deeper values are compared byte for byte.
const maxDepth = 32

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

// mapKey returns the key of a field that looks like an entry of a map: a key as field 1 and a
// value as field 2. Some libraries leave out either one if it is zero.
func (f field) mapKey() (key []byte, ok bool) {
	rest, ok := f.inner()
	if number, _, size := protowire.ConsumeField(rest); number == 1 {
		key, rest = rest[:size], rest[size:]
	}
	if number, _, size := protowire.ConsumeField(rest); number == 2 {
		rest = rest[size:]
	}
	return key, ok && len(rest) == 0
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

// sortedFields returns the fields of a message by number, and the entries of maps by key. It
// sorts inner messages in place, which keeps their lengths.
func sortedFields(message []byte, depth int) (fields []field) {
	for len(message) > 0 {
		_, _, size := protowire.ConsumeField(message)
		f := field(message[:size])
		if inner, ok := f.inner(); ok && depth < maxDepth {
			copy(inner, join(sortedFields(inner, depth+1)))
		}
		fields, message = append(fields, f), message[size:]
	}
	slices.SortStableFunc(fields, func(a, b field) int { return cmp.Compare(a.number(), b.number()) })
	first := 0
	for i := range fields {
		if i+1 == len(fields) || fields[i+1].number() != fields[i].number() {
			sortIfMap(fields[first : i+1])
			first = i + 1
		}
	}
	return fields
}

// sortIfMap sorts fields of one number, if all look like entries and have different keys.
func sortIfMap(fields []field) {
	if len(fields) < 2 {
		return
	}
	byKey := map[string]field{}
	for _, f := range fields {
		key, ok := f.mapKey()
		if !ok || byKey[string(key)] != nil {
			return
		}
		byKey[string(key)] = f
	}
	for i, key := range slices.Sorted(maps.Keys(byKey)) {
		fields[i] = byKey[key]
	}
}

func join(fields []field) []byte { return slices.Concat(fields...) }
