package yekbar

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/jsonscan"
)

// fingerprintHash is the number of bytes of a SHA-256 in a fingerprint. Before
// them stands a tag, which says how the fingerprint was made. Only fingerprints
// with equal tags are compared.
const fingerprintHash = 16

const (
	tagBytes byte = 1 // hash of the payload's bytes
	tagJSON  byte = 2 // hash of the payload as canonical JSON; the tag has four more bytes, a hash of the ignored names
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
// spaces, the order of members, and the named members of the outermost object.
// Numbers are compared as they are written: 1.0 is not 1. A payload that is not
// JSON (RFC 8259) is compared byte for byte.
func JSONFingerprint(ignore ...string) func(*Message) []byte {
	ignore = slices.Compact(slices.Sorted(slices.Values(ignore)))
	names := sha256.Sum256([]byte(strings.Join(ignore, "\x00")))
	tag := append([]byte{tagJSON}, names[:4]...)
	return func(m *Message) []byte {
		if !utf8.Valid(m.Payload) || !json.Valid(m.Payload) {
			return bytesFingerprint(m.Payload)
		}
		h := sha256.New()
		jsonscan.HashCanonical(h, m.Payload, ignore)
		return slices.Concat(tag, h.Sum(nil)[:fingerprintHash])
	}
}

// sameFingerprint reports whether two fingerprints can be of the same payload. It
// returns true if they can't be compared.
func sameFingerprint(a, b []byte) bool {
	i, j := len(a)-fingerprintHash, len(b)-fingerprintHash
	if i <= 0 || j <= 0 || !bytes.Equal(a[:i], b[:j]) {
		return true
	}
	return bytes.Equal(a, b)
}
