// Package deepcopy copies messages for stores and sources that keep them in memory.
package deepcopy

import (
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
