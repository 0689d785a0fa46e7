package natsbroker

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
)

// binding says how NATS spells the attributes of CloudEvents.
var binding = cloudevents.NATS

// msgIDHeader has the ID by which the server recognises a repeated message.
const msgIDHeader = jetstream.MsgIDHeader

// instructionPrefixes begin the names of headers that tell the server to do something.
// decode leaves them out: a message that is sent on with them would be refused, would
// expire, or would delete others. It keeps the message ID and the headers that the
// server adds, because a program may take a message's ID from them.
var instructionPrefixes = []string{"Nats-Expected-", "Nats-Rollup", "Nats-TTL", "Nats-Schedule", "Nats-Incr", "Nats-Batch-", "Nats-Required-"}

func isInstruction(f yekbar.HeaderField) bool {
	return slices.ContainsFunc(instructionPrefixes, func(prefix string) bool { return strings.HasPrefix(f.Name, prefix) })
}

// decode returns the message that NATS delivered as msg.
func (c *SourceConfig) decode(msg *nats.Msg) (*yekbar.Message, error) {
	m := &yekbar.Message{
		Topic:   msg.Subject,
		Header:  slices.DeleteFunc(header(msg.Header), isInstruction),
		Payload: bytes.Clone(msg.Data),
	}
	if c.Structured && !slices.ContainsFunc(m.Header, hasIDOrMode) {
		m.Header.Add("content-type", cloudevents.ContentType)
	}

	structured, err := c.readAttributes(m)
	if err != nil {
		return nil, err
	}
	if origin := originOf(msg); origin != "" {
		m.Header.Set(yekbar.OriginHeader, origin)
	}
	if m.ID != "" || structured {
		return m, nil
	}

	// Without the ID of CloudEvents, the message gets the ID by which the server recognises repeats.
	ids := m.Header.Values(msgIDHeader)
	for _, id := range ids {
		if string(id) != string(ids[0]) {
			return nil, errors.New("it has the header " + msgIDHeader + " twice, with different values")
		}
	}
	m.ID = m.Header.Get(msgIDHeader)
	return m, nil
}

// readAttributes sets the fields of m from its CloudEvents attributes.
func (c *SourceConfig) readAttributes(m *yekbar.Message) (structured bool, err error) {
	if c.Verbatim {
		return binding.ReadVerbatim(m, c.VerbatimFrom)
	}
	return binding.ReadMessage(m)
}

// hasIDOrMode reports whether a header has the message's ID, or may say whether it is an
// event in structured mode. Without any such header, SourceConfig.Structured applies.
func hasIDOrMode(f yekbar.HeaderField) bool {
	return f.Name == msgIDHeader || strings.EqualFold(f.Name, "ce-id") || strings.EqualFold(f.Name, "content-type")
}

// header returns the headers as a list: names sorted, the values of a name in order.
func header(in nats.Header) yekbar.Header {
	if len(in) == 0 {
		return nil
	}

	names := make([]string, 0, len(in))
	for name := range in {
		names = append(names, name)
	}
	slices.Sort(names)

	list := make(yekbar.Header, 0, len(in))
	for _, name := range names {
		for _, value := range in[name] {
			list = append(list, yekbar.HeaderField{Name: name, Value: []byte(value)})
		}
	}
	return list
}

// rawBytes returns a message as NATS transmits it: the headers, if there are any, sorted
// by name, then the payload. The bytes are the same for each delivery.
func rawBytes(msg *nats.Msg) []byte {
	var b []byte
	if h := header(msg.Header); len(h) > 0 {
		b = append(b, "NATS/1.0\r\n"...)
		for _, f := range h {
			b = fmt.Appendf(b, "%s: %s\r\n", f.Name, f.Value)
		}
		b = append(b, "\r\n"...)
	}
	return append(b, msg.Data...)
}

// maxSubject is the longest subject, in bytes. The server accepts lines of 4 KiB
// (max_control_line), which have more than the subject. If a line is longer, it closes
// the connection, and all messages that are on their way are lost.
const maxSubject = 3 << 10

// encode returns the NATS message for m. If a field of m and a header say the same
// thing, the field wins.
func (p *Publisher) encode(m *yekbar.Message) (*nats.Msg, error) {
	switch {
	case len(m.Topic) > maxSubject:
		return nil, fmt.Errorf("its topic has %d bytes: a subject can have %d at most", len(m.Topic), maxSubject)
	case !isLiteral(m.Topic):
		return nil, fmt.Errorf("its topic %q is not a subject that can be published to", m.Topic)
	}
	msg := &nats.Msg{Subject: m.Topic, Header: nats.Header{}, Data: m.Payload}

	attributes, err := binding.Write(m)
	if err != nil {
		return nil, err
	}
	for _, f := range attributes {
		msg.Header[f.Name] = []string{string(f.Value)}
	}

	for _, f := range binding.Sent(m) {
		if binding.Owns(f.Name) {
			continue
		}
		if problem := headerProblem(f); problem != "" {
			return nil, fmt.Errorf("NATS can't carry the header %q: %s", f.Name, problem)
		}
		if len(m.Payload) == 0 && f.Name == "Status" {
			return nil, errors.New("a message with an empty payload can't have the header \"Status\": NATS would take it for a status of the server")
		}
		msg.Header[f.Name] = append(msg.Header[f.Name], string(f.Value))
	}

	if id := adapter.RepeatID(m); id != "" && !p.config.AcceptRepeats {
		msg.Header[msgIDHeader] = []string{id}
	}
	return msg, nil
}

// headerProblem returns why NATS can't carry a header, or "".
func headerProblem(f yekbar.HeaderField) string {
	v := string(f.Value)
	switch {
	case f.Name == "" || strings.ContainsFunc(f.Name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }):
		return "its name is empty or not printable ASCII, or has a space or colon"
	case strings.ContainsAny(v, "\r\n"):
		return "its value has a line break"
	case strings.Trim(v, " \t\r\n") != v:
		return "its value begins or ends with a space or tab"
	}
	return ""
}
