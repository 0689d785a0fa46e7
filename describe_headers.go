package yekbar

import (
	"context"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// Config.Type and Config.OrderingKey replace two fields of a message. Config.ID must still get the
// transport's values, also after the message was parked, or its ID could change. So Describe keeps
// those values in inner headers. This file reads these headers, hides them from users' code, and
// drops those that a sender has set.

func isInnerHeader(f HeaderField) bool { return headers.IsInner(f.Name) }

func (m *Message) hasInnerHeaders() bool { return slices.ContainsFunc(m.Header, isInnerHeader) }

// withoutInnerHeaders returns m if it has no inner headers, and otherwise a copy without them.
func (m *Message) withoutInnerHeaders() *Message {
	if !m.hasInnerHeaders() {
		return m
	}
	return m.handlerCopy()
}

// asSent undoes Describe. It returns m or a copy.
func (m *Message) asSent() *Message {
	sent := m.withoutInnerHeaders()
	for _, f := range m.Header {
		switch f.Name {
		case headers.SentType:
			sent.Type = string(f.Value)
		case headers.SentKey:
			sent.OrderingKey = string(f.Value)
		}
	}
	return sent
}

// describedCauses maps the Message of a Cause to the same message with its inner headers,
// while its transaction runs. A handler may pass its cause to another consumer, to claim a former
// ID. That consumer needs the transport's values too, and its Identify has no context.
var describedCauses sync.Map

// registerCauses adds the messages of a transaction to describedCauses.
func registerCauses(items []*item) {
	for _, it := range items {
		if it.shown != it.message {
			describedCauses.Store(it.shown, it.message)
		}
	}
}

func unregisterCauses(items []*item) {
	for _, it := range items {
		if it.shown != it.message {
			describedCauses.Delete(it.shown)
		}
	}
}

// received returns a caller's message with only the inner headers that can be trusted. fromWorker
// says that a worker has already removed any inner headers that the sender had set.
func (c *Config) received(m *Message, fromWorker bool) *Message {
	if described, isCause := describedCauses.Load(m); isCause {
		return described.(*Message)
	}
	if fromWorker || !m.hasInnerHeaders() {
		return m
	}

	// The caller may have used Describe. Then describing the message again gives the same values.
	if c.describe(m).message == m {
		return m
	}
	return m.withoutInnerHeaders()
}

// calledByWorker reports whether ctx comes from a worker itself, and not from one of its handlers.
func calledByWorker(ctx context.Context) bool {
	return handling.WatcherOf(ctx) != nil && ctx.Value(attemptKey{}) == nil
}
