// Package deepcopy copies messages for stores and sources that keep them in memory.
package deepcopy

import (
	"bytes"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// Message returns a copy of m. Changing either of them doesn't change the other. A nil slice
// stays nil, and an empty slice stays empty. Like a database or a broker, it keeps only the
// exported fields.
func Message(m yekbar.Message) yekbar.Message {
	header := slices.Clone(m.Header)
	for i, field := range header {
		header[i].Value = slices.Clone(field.Value)
	}

	return yekbar.Message{
		ID:          m.ID,
		Source:      m.Source,
		Type:        m.Type,
		Subject:     m.Subject,
		Time:        m.Time,
		Topic:       m.Topic,
		OrderingKey: m.OrderingKey,
		Resend:      m.Resend,
		Header:      header,
		Payload:     slices.Clone(m.Payload),
		Unstable:    slices.Clone(m.Unstable),
		Credentials: slices.Clone(m.Credentials),
	}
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
