package yekbar

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// A Cause is the message that a handler is working on. It is in the context of
// the handler, so that other packages, such as outbox, know which message a
// write belongs to.
type Cause struct {
	Consumer  string
	Message   *Message
	MessageID string // the identity of Message, as in its claim
}

type causeKey struct{}

func (it *item) cause() Cause {
	return Cause{Consumer: it.claim.Consumer, Message: it.shown, MessageID: it.claim.MessageID}
}

// CauseFrom returns the cause in ctx. The context of a BatchHandler has none,
// unless the handler got a single message; set it by [WithCause].
func CauseFrom(ctx context.Context) (Cause, bool) {
	c, ok := ctx.Value(causeKey{}).(Cause)
	return c, ok && c.Message != nil
}

// WithCause returns a context with the cause c. Use it in a BatchHandler, where
// Yekbar can't know which message a write belongs to. If the handler was given
// c.Message, Consumer and MessageID may be empty.
func WithCause(ctx context.Context, c Cause) context.Context {
	if c.Consumer == "" {
		before, _ := ctx.Value(causeKey{}).(Cause)
		c.Consumer = before.Consumer
	}
	if memory := messageids.MemoryFrom(ctx); memory != nil && c.MessageID == "" {
		c.MessageID = memory.Identity(c.Message)
	}
	return context.WithValue(ctx, causeKey{}, c)
}

// An attemptContext leads from a handler to its attempt, under two keys. Outside hides poolWatchKey,
// which the guard of the pool uses. It leaves attemptKey, which functions such as Tied use.
type attemptContext struct {
	context.Context
	attempt *attempt
}

type (
	attemptKey   struct{}
	poolWatchKey struct{}
)

func (c *attemptContext) Value(key any) any {
	switch key.(type) {
	case attemptKey, poolWatchKey:
		return c.attempt
	}
	return c.Context.Value(key)
}

// running returns the attempt whose handler has ctx, and the item of the handler's message m.
// Each is nil if there is none.
func running(ctx context.Context, m *Message) (*attempt, *item) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok || a.ended.Load() {
		return nil, nil
	}

	// The handler may have made its own copy of the message. Then the cause leads to the item.
	cause, _ := CauseFrom(ctx)
	for _, it := range a.items {
		isGiven := it.given != nil && it.given == m
		if isGiven || it.shown == cause.Message {
			return a, it
		}
	}
	return a, nil
}
