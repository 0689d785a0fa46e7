package outbox

import (
	"slices"

	"github.com/yekbar-go/yekbar"
)

// resendHeader is the header that keeps Message.Resend in the table, which has no
// column for it.
const resendHeader = "yekbar-resend"

// toStore returns the messages as the table keeps them.
func toStore(ms []*yekbar.Message) []*yekbar.Message {
	if !slices.ContainsFunc(ms, func(m *yekbar.Message) bool { return m.Resend != "" }) {
		return ms
	}

	stored := make([]*yekbar.Message, len(ms))
	for i, m := range ms {
		stored[i] = m
		if m.Resend != "" {
			c := *m
			c.Header = slices.Clone(m.Header)
			c.Header.Set(resendHeader, m.Resend)
			c.Resend = ""
			stored[i] = &c
		}
	}
	return stored
}

// fromStore returns a message from the table as it was added.
func fromStore(m yekbar.Message) *yekbar.Message {
	m.Resend = m.Header.Get(resendHeader)
	if m.Resend != "" {
		m.Header.Del(resendHeader)
	}
	return &m
}
