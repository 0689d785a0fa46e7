package cloudevents

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
)

// Read sets the fields of m from the headers of binary mode. A field without a
// header is not changed. If the time is not in the form of RFC 3339, Time stays
// zero, and the header keeps the text.
//
// It is an error if an attribute occurs twice with different values, or is not
// UTF-8, or if the specversion is not 1.x.
func (b *Binding) Read(h yekbar.Header, m *yekbar.Message) error {
	seen := map[string]string{}
	for _, f := range h {
		name, ok := b.attribute(f.Name)
		if !ok || !b.Owns(f.Name) {
			continue
		}
		value, err := b.decode(string(f.Value))
		if err != nil {
			return fmt.Errorf("yekbar/broker/cloudevents: header %q: %w", f.Name, err)
		}
		if old, twice := seen[name]; twice && old != value {
			return fmt.Errorf("yekbar/broker/cloudevents: the attribute %q occurs twice, with different values", name)
		}
		seen[name] = value
		if f, ok := fieldOf(name); ok {
			f.set(m, value)
		}
	}
	if v, ok := seen[specVersion]; ok {
		return checkVersion(v)
	}
	return nil
}

// Write returns the headers of binary mode for the fields of m that are not
// empty. They include specversion if ID, Source and Type are set, which
// CloudEvents requires. It is an error if a field is not UTF-8.
func (b *Binding) Write(m *yekbar.Message) (yekbar.Header, error) {
	var h yekbar.Header
	if m.ID != "" && m.Source != "" && m.Type != "" {
		h.Add(b.Prefix+specVersion, "1.0")
	}
	for _, f := range fields {
		v := f.get(m)
		if v == "" {
			continue
		}
		if !utf8.ValidString(v) {
			return nil, fmt.Errorf("yekbar/broker/cloudevents: the attribute %q is not UTF-8", f.name)
		}
		h.Add(b.Prefix+f.name, b.encode(v))
	}
	return h, nil
}

// ReadVerbatim is ReadMessage for senders that don't write attributes as %XX,
// although the binding requires it. The official Go SDK is one of them. In
// binary mode, ReadVerbatim takes attributes as they are.
//
// If you read the messages with ReadMessage before, set from to the time when
// you changed that. Events with an earlier time, or without one, are read as
// before, so that they keep their IDs. The zero time means that there are no
// such events.
func (b *Binding) ReadVerbatim(m *yekbar.Message, from time.Time) (structured bool, err error) {
	if structured, err := isStructured(m.Header); structured || err != nil {
		return b.ReadMessage(m)
	}
	verbatim := *b
	verbatim.Percent = false
	if !from.IsZero() {
		var event yekbar.Message
		if err := verbatim.Read(m.Header, &event); err != nil || event.Time.Before(from) {
			return b.ReadMessage(m)
		}
	}
	return false, verbatim.readBinary(m)
}

// Encoded reports whether the sender of m writes attributes as %XX, as the
// binding requires. It looks at the ID and the source. If it returns false,
// different IDs of this sender may be read as the same one; use ReadVerbatim.
func (b *Binding) Encoded(m *yekbar.Message) bool {
	return !b.Percent || !slices.ContainsFunc(m.Header, func(f yekbar.HeaderField) bool {
		name, _ := b.attribute(f.Name)
		if (name != "id" && name != "source") || !slices.Contains(f.Value, '%') {
			return false
		}
		plain, err := b.decode(string(f.Value))
		return err != nil || !strings.EqualFold(b.encode(plain), string(f.Value)) || (name == "source" && strings.Contains(plain, " "))
	})
}

// readBinary sets the fields of m from its header. If m has no header
// content-type, but the attribute datacontenttype (as in the binding for NATS),
// readBinary adds the header.
func (b *Binding) readBinary(m *yekbar.Message) error {
	if err := b.Read(m.Header, m); err != nil {
		return err
	}
	if b.Percent && strings.Contains(m.Source, " ") {
		b.keepEncodedSource(m)
	}
	isType := func(f yekbar.HeaderField) bool { return strings.EqualFold(f.Name, contentTypeHeader) }
	if b.Prefix != "" && !slices.ContainsFunc(m.Header, isType) {
		if t := b.contentType(m.Header); t != "" {
			m.Header.Add(contentTypeHeader, t)
		}
	}
	return nil
}

// keepEncodedSource sets the source to the header's value without decoding it,
// if only decoding puts a space into it. A source is a URI reference, which has
// no spaces, so its %20 was meant literally.
func (b *Binding) keepEncodedSource(m *yekbar.Message) {
	for _, f := range m.Header {
		if name, _ := b.attribute(f.Name); name == "source" && !strings.Contains(string(f.Value), " ") {
			m.Source = string(f.Value)
		}
	}
}
