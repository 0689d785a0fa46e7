// Package deepcopy copies messages for stores and sources that keep them in memory.
package deepcopy

import (
	"bytes"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// Message returns a copy of m. Changing either of them doesn't change the other. A nil slice
// stays nil, and an empty slice stays empty.
func Message(m yekbar.Message) yekbar.Message {
	m.Payload = slices.Clone(m.Payload)
	m.Unstable = slices.Clone(m.Unstable)
	m.Credentials = slices.Clone(m.Credentials)

	m.Header = slices.Clone(m.Header)
	for i, field := range m.Header {
		m.Header[i].Value = slices.Clone(field.Value)
	}
	return m
}

// SharePayload saves memory if raw contains the payload of m: the payload becomes that part of raw.
// Neither may be changed afterwards. m may be nil.
func SharePayload(m *yekbar.Message, raw []byte) {
	if m == nil || len(m.Payload) == 0 {
		return
	}
	if start := bytes.Index(raw, m.Payload); start >= 0 {
		m.Payload = slices.Clip(raw[start : start+len(m.Payload)])
	}
}
