package yekbar

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// A Field reads a text from a message, for Config.Type, Config.OrderingKey, or with [Field.ID]
// for Config.ID. It returns "" if the message needs none. After an error the message is dead.
//
// It is called several times for a message, also outside of Config.Timeout. So it must be
// quick, depend on the message alone, and not change it.
type Field func(*Message) (string, error)

// ID is a Config.ID that uses the field as the ID, without a source:
//
//	yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
func (f Field) ID(m *Message) (source, id string, err error) {
	id, err = f(m)
	return "", id, err
}

// FromJSON reads a string, or a number as it is written, from a JSON payload.
//
// A path has names and array indices, separated by dots: "order.lines.0.sku". Names are compared
// exactly, and may have dots themselves. [EntityFromJSON] and [JSONFingerprint] take the same
// paths. Like [JSON], they all skip a byte order mark, or the five bytes of Confluent's format.
//
// The values of several paths are joined with commas. Their own commas and backslashes get a
// backslash in front.
//
// If a value is missing, null or empty, the error names its path. That error makes a message dead
// only in Config.ID, and [FirstID] goes on after it.
func FromJSON(path string, more ...string) Field {
	paths := append([]string{path}, more...)
	return func(m *Message) (string, error) {
		values, err := jsonValues(m.Payload, paths...)
		if err != nil {
			return "", err
		}
		for i, v := range values {
			if v == "" {
				return "", absentError(fmt.Sprintf("the field %q is empty", paths[i]))
			}
			if len(values) > 1 {
				values[i] = commaEscaper.Replace(v)
			}
		}
		return strings.Join(values, ","), nil
	}
}

// commaEscaper is a part of claim keys, so it must never change.
var commaEscaper = strings.NewReplacer(`\`, `\\`, `,`, `\,`)

// FromHeader reads a header, whose name may be in any case. Two different values are an error. A
// missing header is treated like a missing value in [FromJSON].
func FromHeader(name string) Field {
	return func(m *Message) (string, error) {
		switch value, ok := m.Header.only(name, true); {
		case !ok:
			return "", fmt.Errorf("the header %q has several values", name)
		case value == "":
			return "", absentError(fmt.Sprintf("the header %q is missing", name))
		default:
			return value, nil
		}
	}
}

// An absentError reports a readable message that lacks a field.
type absentError string

func (e absentError) Error() string { return string(e) }

func isAbsent(err error) bool { return err != nil && errors.As(err, new(absentError)) }

// jsonValues returns the value of each path.
func jsonValues(payload []byte, paths ...string) ([]string, error) {
	const (
		missing = "the payload is not a JSON object with the field %q"
		noText  = "the field %q is neither a string nor a number"
	)
	text := jsonscan.Unframe(payload)
	if !json.Valid(text) {
		problem := fmt.Sprintf(missing, paths[0]) + whyNotJSON(text)
		if len(text) == 0 {
			return nil, absentError(problem)
		}
		return nil, errors.New(problem)
	}
	values := make([]string, len(paths))
	for i, path := range paths {
		switch value := jsonscan.Find(text, path); {
		case value == nil:
			return nil, absentError(fmt.Sprintf(missing, path))
		case string(value) == "null":
			return nil, absentError(fmt.Sprintf(noText, path))
		case value[0] == '"':
			_ = json.Unmarshal(value, &values[i]) // the text is valid
		case value[0] == '-', '0' <= value[0] && value[0] <= '9':
			values[i] = string(value)
		default:
			return nil, fmt.Errorf(noText, path)
		}
	}
	return values, nil
}

// whyNotJSON returns a remark for the error of an invalid text, or "".
func whyNotJSON(text []byte) string {
	switch {
	case len(text) == 0:
		return " (it is empty; Config.Ignore skips such messages, for example Kafka's tombstones)"
	case jsonscan.IsFramed(text):
		return " (it looks like Avro or protobuf in Confluent's format)"
	}
	return ""
}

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
// Its failures are permanent, whatever their cause. During a retry the key would be unknown, and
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
