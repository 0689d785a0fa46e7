package yekbar

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// A Message is the content of one delivery. Its fields follow CloudEvents 1.0. It
// is only data: it has no context, and no method to acknowledge it.
type Message struct {
	// ID and Source together identify the message. An empty ID means that the
	// delivery has none; Yekbar never makes one up.
	ID string
	// Source is the CloudEvents source (a URI reference), or empty.
	Source string
	// Type is the CloudEvents type.
	Type string
	// Subject is the CloudEvents subject.
	Subject string
	// Time is when the event happened, by the producer's clock. Yekbar decides
	// nothing by it.
	Time time.Time
	// Topic is where the message was received from, or where it is sent to.
	Topic string
	// OrderingKey groups messages that must keep their order. It doesn't identify
	// a message.
	OrderingKey string
	// Resend is set on a message that is sent again on purpose, to a different
	// value each time. Publishers add it to the ID that their broker uses to drop
	// duplicates. Apart from that it is not sent, and a received message has none.
	Resend string
	// Unstable names members of a JSON payload that the sender may change when it
	// sends the message again, such as a count of its attempts. Fingerprint
	// ignores them. Adapters set it; it is neither sent nor stored.
	Unstable []string
	// Header has the transport's headers, in the order in which they were sent.
	Header Header
	// Payload is the content. Yekbar interprets it only where you say so, as with [JSON]
	// and [FromJSON].
	Payload []byte
}

// SetJSON sets the payload to v as JSON, and the header content-type. [JSON] reads it on the
// other side. If Type is empty and v has a method MessageType() string, SetJSON also sets
// Type, for [ByType]. If v can't be written as JSON, the error is permanent.
func (m *Message) SetJSON(v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return Permanent(fmt.Errorf("yekbar: a value of type %T can't be written as JSON: %w", v, err))
	}
	if typed, ok := v.(interface{ MessageType() string }); ok && m.Type == "" {
		m.Type = typed.MessageType()
	}
	m.Payload = payload
	m.Header.Del("Content-Type")
	m.Header.Set("content-type", "application/json")
	return nil
}

// handlerCopy returns a copy for the handler. The handler may change the copy's
// fields and header: the fingerprint, the identity and a dead letter are made from
// the original. Both share the payload, which a handler must not change.
func (m *Message) handlerCopy() *Message {
	c := *m
	c.Header = slices.DeleteFunc(slices.Clone(m.Header), isSentValue)
	return &c
}

// A Header is a message's list of names and values, in order. A name may occur
// several times. Names are compared exactly, with upper and lower case.
type Header []HeaderField

// A HeaderField is one name and one value.
type HeaderField struct {
	Name  string
	Value []byte
}

// Get returns the first value of name, or "" if there is none.
func (h Header) Get(name string) string {
	for _, f := range h {
		if f.Name == name {
			return string(f.Value)
		}
	}
	return ""
}

// Values returns all values of name, in order.
func (h Header) Values(name string) [][]byte {
	var vs [][]byte
	for _, f := range h {
		if f.Name == name {
			vs = append(vs, f.Value)
		}
	}
	return vs
}

// only returns the value of name, or "". ok is false if there are two different values.
func (h Header) only(name string, anyCase bool) (value string, ok bool) {
	found := false
	for _, f := range h {
		if f.Name == name || anyCase && strings.EqualFold(f.Name, name) {
			if found && value != string(f.Value) {
				return "", false
			}
			value, found = string(f.Value), true
		}
	}
	return value, true
}

// Add appends a field, even if there are others of that name.
func (h *Header) Add(name, value string) {
	*h = append(*h, HeaderField{Name: name, Value: []byte(value)})
}

// Set replaces all values of name by one value, in the position of the first.
func (h *Header) Set(name, value string) {
	kept := make(Header, 0, len(*h)+1)
	done := false
	for _, f := range *h {
		if f.Name != name {
			kept = append(kept, f)
		} else if !done {
			kept, done = append(kept, HeaderField{Name: name, Value: []byte(value)}), true
		}
	}
	if !done {
		kept.Add(name, value)
	}
	*h = kept
}

// Del removes all values of name.
func (h *Header) Del(name string) {
	kept := make(Header, 0, len(*h))
	for _, f := range *h {
		if f.Name != name {
			kept = append(kept, f)
		}
	}
	*h = kept
}

// fingerprintHash is the number of bytes of a SHA-256 in a fingerprint. Before
// them stands a tag, which says how the fingerprint was made. Only fingerprints
// with equal tags are compared.
const fingerprintHash = 16

const (
	tagBytes byte = 1 // hash of the payload's bytes
	tagJSON  byte = 2 // hash of the payload as canonical JSON; the tag has four more bytes, a hash of the ignored names
	tagPaths byte = 3 // the same with paths, which earlier releases did not follow; 4 is protoyekbar's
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
	if i <= 0 || j <= 0 || !bytes.Equal(a[:i], b[:j]) {
		return true
	}
	return bytes.Equal(a, b)
}
