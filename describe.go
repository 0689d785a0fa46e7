package yekbar

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// This file applies Config.Ignore, Config.Type and Config.OrderingKey to a message.

// These headers keep the values that Describe has replaced. They are stored with a held message.
// So the functions of a Config get a parked message as it was delivered, and its ID stays the same.
const (
	sentTypeHeader = "yekbar-sent-type"
	sentKeyHeader  = "yekbar-sent-key"
)

func isSentValue(f HeaderField) bool { return f.Name == sentTypeHeader || f.Name == sentKeyHeader }

// asSent undoes Describe. It returns m or a copy.
func (m *Message) asSent() *Message {
	if !slices.ContainsFunc(m.Header, isSentValue) {
		return m
	}
	sent := m.handlerCopy()
	for _, f := range m.Header {
		switch f.Name {
		case sentTypeHeader:
			sent.Type = string(f.Value)
		case sentKeyHeader:
			sent.OrderingKey = string(f.Value)
		}
	}
	return sent
}

// Describe returns m, or a copy with the values that Config.Type and Config.OrderingKey read.
// Process does this by itself, and also reports a field that can't be read. A worker needs it
// earlier, to keep the order.
//
// The copy has the replaced values in the headers yekbar-sent-type and yekbar-sent-key, which
// handlers don't get. So it may be described again, also by another Config.
func (c *Consumer[Tx]) Describe(m *Message) *Message { return c.config.describe(m).message }

// A description is the result of Config.Ignore, Config.Type and Config.OrderingKey.
type description struct {
	message *Message
	skip    error // ErrIgnored, or why a field can't be read; the handler is not called then
	keyless error // why Config.OrderingKey found no key
	rekeyed bool  // the caller's message has another key
}

func (c *Config) describe(m *Message) (d description) {
	sent := m.asSent()
	if c.Ignore == nil && c.Type == nil && c.OrderingKey == nil {
		return description{message: sent}
	}
	d.message = sent.handlerCopy()
	d.skip = c.readFields(&d)
	d.rekeyed = d.message.OrderingKey != m.OrderingKey
	if d.message.Type == m.Type && !d.rekeyed {
		d.message = m // a worker knows its message by the address
		return d
	}
	if d.message.Type != sent.Type {
		d.message.Header.Add(sentTypeHeader, sent.Type)
	}
	if d.message.OrderingKey != sent.OrderingKey {
		d.message.Header.Add(sentKeyHeader, sent.OrderingKey)
	}
	return d
}

// readFields sets the type and the key of d.message, and returns the value for d.skip.
//
// All its failures are permanent. During a retry the key would be unknown, and
// later messages would overtake this one.
func (c *Config) readFields(d *description) (skip error) {
	defer func() {
		if v := recover(); v != nil {
			skip = Permanent(&PanicError{Value: v, Stack: debug.Stack()})
		}
	}()
	m := d.message
	if c.Ignore != nil && c.Ignore(m) {
		return ErrIgnored
	}
	typeErr := c.Type.readInto(&m.Type, m)
	keyErr := c.OrderingKey.readInto(&m.OrderingKey, m) // also without a type, so that HoldKey works
	if isAbsent(keyErr) && len(m.Payload) > 0 {
		d.keyless = keyErr
	}
	return cmp.Or(fieldFailure("Type", typeErr), fieldFailure("OrderingKey", keyErr))
}

// readInto replaces a text, if the field finds one. f may be nil.
func (f Field) readInto(text *string, m *Message) error {
	if f == nil {
		return nil
	}
	value, err := f(m)
	if err == nil && value != "" {
		*text = value
	}
	return err
}

func fieldFailure(name string, err error) error {
	if err == nil || isAbsent(err) {
		return nil
	}
	return unreadable(fmt.Errorf("yekbar: Config.%s can't read the message: %v; correct the message or the Config, and replay it", name, err)) //nolint:errorlint // see readFields
}

// skipHandler is the transaction of a single item that no handler gets. An unreadable message
// fails only here, after its claim, so that a copy of an applied one stays a duplicate.
func skipHandler[Tx any](_ context.Context, _ Tx, a *attempt) error {
	return a.items[0].acceptIgnored(a.items[0].skip)
}

var (
	keyNotFound = Warning{
		Text: "Config.OrderingKey finds no key in messages that the handler applies, so these lose their order",
		Mend: `correct its path. For types that need no order, use a function that returns "" and no error`,
	}
	keyHidden = Warning{
		Text: "a wrapper around the consumer hides Config.OrderingKey from the worker, so messages lose their order",
		Mend: "let the wrapper embed the *yekbar.Consumer, or give it the method Describe",
	}
)

// warnOfKey reports an item that was applied without the order that Config.OrderingKey asks for.
func (a *attempt) warnOfKey(ctx context.Context, it *item) {
	switch {
	case it.result.Outcome != Applied || it.ignored:
	case it.keyless != nil:
		a.warn(keyNotFound, it, "type", it.message.Type, "why", it.keyless.Error())
	case it.rekeyed && handling.WatcherOf(ctx) != nil && ctx.Value(attemptKey{}) == nil: // a worker calls, not its handler
		a.warn(keyHidden, it)
	}
}
