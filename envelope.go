package yekbar

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// A fingerprint compares payloads. But two messages can have the same ID and payload, and differ
// only in their type or origin: "placed" and "cancelled" of one order. So a claim also has an
// envelope, which compares those two. It has a column of its own, because the form of stored
// fingerprints must never change. Claims from before schema version 12 have no envelope.

// An envelope has short hashes. 0 means that the message lacks the value, and a missing value
// conflicts with none.
//
// It is stored as its fields in this order, big-endian, and without the zeros at the end. That
// form must never change, but fields may be appended.
type envelope struct {
	messageType uint32
	origin      uint32

	// typeFrom says where the type stands in the message; 0 is the transport's type. Only types
	// from the same place are compared. So a new Config.Type makes no conflicts of late copies.
	typeFrom uint32

	// typeInput is for a type that Config.Type has computed, and that stands nowhere. It is a hash
	// of all that the function could read, except the payload. If two messages have the same
	// input and different types, then the function has changed.
	typeInput uint32

	// ignoredType is the type of a message that the handler has ignored, and whose claim this one
	// has replaced. Late copies of that message stay duplicates.
	ignoredType uint32
}

const envelopeFields = 5

// envelopeOf returns the envelope of a message that Config.Type has described.
func envelopeOf(m *Message) envelope {
	e := envelope{
		messageType: shortHash(m.Type),
		origin:      shortHash(m.Header.Get(OriginHeader)),
	}

	sent := m.asSent()
	if m.Type == sent.Type {
		return e
	}

	switch place := placeOf(m.Type, sent); {
	case place != "":
		e.typeFrom = shortHash(place)
	case bytes.Contains(m.Payload, []byte(`"`+m.Type+`"`)):
		// The type is a value of a JSON payload, so the fingerprint compares it.
		e.messageType = 0
	default:
		e.typeFrom = shortHash("computed")
		e.typeInput = shortHash(fmt.Sprintf("%q %q %q %q", sent.Topic, sent.Type, sent.Subject, sent.Header))
	}
	return e
}

// placeOf names the header or the field of m that has a value, or returns "". The order of the
// headers doesn't matter.
func placeOf(value string, m *Message) string {
	first := ""
	for _, f := range m.Header {
		if string(f.Value) == value && (first == "" || f.Name < first) {
			first = f.Name
		}
	}

	switch {
	case first != "":
		return "header " + first
	case m.Subject == value:
		return "subject"
	case m.Topic == value:
		return "topic"
	}
	return ""
}

// shortHash returns the first four bytes of a SHA-256, or 0 for "".
func shortHash(text string) uint32 {
	if text == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint32(sum[:])
}

// encode returns the stored form, which is nil for a message without a type and an origin.
func (e envelope) encode() []byte {
	if e == (envelope{}) {
		return nil
	}

	stored := make([]byte, 0, 4*envelopeFields)
	for _, field := range [envelopeFields]uint32{e.messageType, e.origin, e.typeFrom, e.typeInput, e.ignoredType} {
		stored = binary.BigEndian.AppendUint32(stored, field)
	}
	return bytes.TrimRight(stored, "\x00")
}

func decodeEnvelope(stored []byte) envelope {
	var whole [4 * envelopeFields]byte
	copy(whole[:], stored)

	field := func(i int) uint32 { return binary.BigEndian.Uint32(whole[4*i:]) }
	return envelope{messageType: field(0), origin: field(1), typeFrom: field(2), typeInput: field(3), ignoredType: field(4)}
}

// A difference says what tells a message from the one that has claimed its ID.
type difference uint8

const (
	inPayload difference = iota
	inType
	inOrigin
	stillTheSameID // the conflict was replayed in bulk, and has got no other ID
	copyWasApplied // the conflict was replayed in bulk, but a person has had a copy of it applied
)

// differsFrom reports whether e is the envelope of another message than stored, and why.
func (e envelope) differsFrom(stored envelope) (_ difference, differs bool) {
	functionHasChanged := e.typeInput != 0 && e.typeInput == stored.typeInput
	typesCompare := e.typeFrom == stored.typeFrom && !functionHasChanged
	wasIgnored := e.messageType == stored.ignoredType
	if typesCompare && !wasIgnored && hashesDiffer(e.messageType, stored.messageType) {
		return inType, true
	}
	return inOrigin, hashesDiffer(e.origin, stored.origin)
}

func hashesDiffer(a, b uint32) bool { return a != 0 && b != 0 && a != b }

// envelopeFor returns the Claim.Envelope of a described message with this fingerprint.
func (c *Config) envelopeFor(m *Message, fingerprint []byte) []byte {
	// Without a fingerprint, a known ID is always a duplicate; see NoFingerprint.
	if len(fingerprint) == 0 {
		return nil
	}

	e := envelopeOf(m)
	if e.origin != 0 && (c.IgnoreOrigins || isGlobal(c.Scope)) {
		e.origin = 0
	}
	return e.encode()
}

// isGlobal reports whether scope is ScopeGlobal. Calling it wouldn't tell: ScopeTopic also
// returns "" for the empty routing key of a fanout exchange.
func isGlobal(scope func(*Message) string) bool {
	return sameFunc(scope, ScopeGlobal)
}

// Envelope returns the Claim.Envelope that is stored with the claim of a held message.
func (h *HeldMessage) Envelope() []byte {
	return new(Config).envelopeFor(h.storedMessage(), h.Fingerprint)
}

// replace lets the claim take the place of an ignored message's claim, which has this note.
func (c *Claim) replace(note []byte) {
	c.Replaces = note

	// The note of a handler ends with the start of the SHA-256 of the ignored type; see ignoredTypeNote.
	e := decodeEnvelope(c.Envelope)
	_, err := fmt.Sscanf(string(note), messageids.IgnoredByHandler+" %8x", &e.ignoredType)
	if err == nil && c.Envelope != nil {
		c.Envelope = e.encode()
	}
}
