package yekbar

import (
	"slices"

	"github.com/yekbar-go/yekbar/internal/catalog/headers"
)

// Config.Type and Config.OrderingKey replace two fields of a message. Config.ID must still get the
// transport's values, or the ID could change. So a described message notes these values. While it is
// held, the database has them in two "inner" headers. Users' code never gets such headers, and those
// that a sender has set are dropped.

// sentFields are the transport's values.
type sentFields struct{ messageType, orderingKey string }

// asSent returns m with the transport's values, and without inner headers. The result is m or a copy.
func (m *Message) asSent() *Message {
	if m.notes.sent == nil && !m.hasInnerHeaders() {
		return m
	}

	sent := m.handlerCopy()
	sent.notes.json = m.notes.json
	if fields := m.notes.sent; fields != nil {
		sent.Type = fields.messageType
		sent.OrderingKey = fields.orderingKey
	}
	return sent
}

// storedForm returns a copy of m for a HeldMessage. It has inner headers instead of notes.
func (m *Message) storedForm() *Message {
	stored := m.handlerCopy()
	sent := m.asSent()
	if sent.Type != m.Type {
		stored.Header.Add(headers.SentType, sent.Type)
	}
	if sent.OrderingKey != m.OrderingKey {
		stored.Header.Add(headers.SentKey, sent.OrderingKey)
	}
	return stored
}

// storedMessage undoes storedForm, and returns h.Message or a copy. It is the only function that reads
// inner headers, because only in a held message can they be trusted.
func (h *HeldMessage) storedMessage() *Message {
	if !h.Message.hasInnerHeaders() {
		return &h.Message
	}

	m := h.Message.handlerCopy()
	m.notes.sent = &sentFields{m.Type, m.OrderingKey}
	for _, f := range h.Message.Header {
		switch f.Name {
		case headers.SentType:
			m.notes.sent.messageType = string(f.Value)
		case headers.SentKey:
			m.notes.sent.orderingKey = string(f.Value)
		}
	}
	return m
}

func isInnerHeader(f HeaderField) bool { return headers.IsInner(f.Name) }

func (m *Message) hasInnerHeaders() bool { return slices.ContainsFunc(m.Header, isInnerHeader) }

// forUsers returns m, or a copy if m has the transport's values in any form.
func (m *Message) forUsers() *Message {
	if m.notes.sent == nil && !m.hasInnerHeaders() {
		return m
	}

	shown := m.handlerCopy()
	shown.notes.json = m.notes.json
	return shown
}

// A causeLink leads from a Cause.Message to the whole message, with its credentials and the transport's
// values. A handler may pass its cause to another consumer, to claim a former ID. That consumer needs them.
type causeLink struct{ shown, whole *Message }

// whole returns the message that m stands for if m is a cause, and otherwise m. A copy of a cause
// may have been changed, so it stands for itself.
func (m *Message) whole() *Message {
	if link := m.notes.cause; link != nil && link.shown == m {
		return link.whole
	}
	return m
}
