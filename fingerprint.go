package yekbar

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// fingerprintHash is the number of bytes of a SHA-256 in a fingerprint. Before
// them stands a tag, which says how the fingerprint was made. Only fingerprints
// with equal tags are compared.
const fingerprintHash = 16

const (
	tagBytes byte = 1 // hash of the payload's bytes
	tagJSON  byte = 2 // hash of the payload as canonical JSON; the tag has four more bytes, a hash of the ignored names
	tagPaths byte = 3 // the same with paths, which earlier releases did not follow
	// 4 and 5 are protoyekbar's.
	tagSecondKey byte = 6 // see secondKeyFingerprint
)

// Fingerprint returns a tag and 16 bytes of the payload's SHA-256. If Unstable is
// set, it returns what JSONFingerprint does for those names. (For a CloudEvents
// message in structured mode, the payload is the event's data.)
func (m *Message) Fingerprint() []byte {
	if len(m.Unstable) > 0 {
		return JSONFingerprint(m.Unstable...)(m)
	}
	return bytesFingerprint(m.Payload)
}

func bytesFingerprint(payload []byte) []byte {
	sum := sha256.Sum256(payload)
	return append([]byte{tagBytes}, sum[:fingerprintHash]...)
}

// NoFingerprint is a Config.Fingerprint that turns the comparison of payloads off:
// a message with a known ID is always a duplicate.
func NoFingerprint(*Message) []byte { return nil }

// JSONFingerprint returns a Config.Fingerprint for JSON payloads. It ignores
// spaces, the order of members, and the values at the given paths (see [FromJSON]).
// Numbers are compared as they are written: 1.0 is not 1. A payload that is not
// JSON (RFC 8259) is compared byte for byte.
func JSONFingerprint(ignore ...string) func(*Message) []byte {
	ignore = slices.Compact(slices.Sorted(slices.Values(ignore)))
	names := sha256.Sum256([]byte(strings.Join(ignore, "\x00")))
	paths := slices.DeleteFunc(slices.Clone(ignore), func(name string) bool { return !strings.Contains(name, ".") })
	return func(m *Message) []byte {
		text := jsonscan.Unframe(m.Payload)
		if !utf8.Valid(text) || !json.Valid(text) {
			return bytesFingerprint(m.Payload)
		}
		tag := tagJSON
		if slices.ContainsFunc(paths, func(path string) bool { return jsonscan.Child(text, path) == nil }) {
			tag = tagPaths // it is not just a name with a dot
		}
		h := sha256.New()
		jsonscan.HashCanonical(h, text, ignore)
		return slices.Concat([]byte{tag}, names[:4], h.Sum(nil)[:fingerprintHash])
	}
}

// sameFingerprint reports whether two fingerprints can be of the same payload. It
// returns true if they can't be compared.
func sameFingerprint(a, b []byte) bool {
	i, j := len(a)-fingerprintHash, len(b)-fingerprintHash
	if i <= 0 || j <= 0 {
		return true
	}
	if bytes.Equal(a[:i], b[:j]) || lackTags(a, b) {
		return bytes.Equal(a, b)
	}
	return true
}

// lackTags reports whether two fingerprints come from a Config.Fingerprint that returns a whole
// hash or a text. Their first bytes then depend on the payload, and must not be taken for tags.
func lackTags(a, b []byte) bool {
	if isText(a) && isText(b) {
		return true
	}
	if len(a) != len(b) {
		return false
	}

	size := len(a) - fingerprintHash
	x, y := a[:size], b[:size]
	switch {
	case len(a) == sha1Size: // a real tag of four bytes is likely, and keeps its first byte
		return x[0] != y[0] && lookUnrelated(x, y)
	case len(a) >= sha256.Size224:
		return !isText(x[1:]) && lookUnrelated(x, y)
	}
	return false
}

const sha1Size = 20

// lookUnrelated reports whether two runs of bytes with the same length look random. Two versions of
// a real tag have most of their bytes in common, or repeat one byte.
func lookUnrelated(x, y []byte) bool {
	different := 0
	for i := range x {
		if x[i] != y[i] {
			different++
		}
	}
	repeatsOneByte := bytes.Count(x, x[:1]) == len(x)
	return different > min(len(x)/2, 8) && !repeatsOneByte
}

func isText(b []byte) bool {
	isBinary := func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) }
	return utf8.Valid(b) && !bytes.ContainsFunc(b, isBinary)
}
