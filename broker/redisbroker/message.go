package redisbroker

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
)

// binding says how entries have the attributes of CloudEvents, which has no binding for
// Redis. It is that of HTTP without percent-encoding, because a field's value can have any
// bytes.
var binding = cloudevents.Binding{Prefix: "ce-"}

const defaultPayload = "data"

// An entry is an entry of a stream. fields has names and values in turn, in their order.
// Names may repeat.
type entry struct {
	id     string
	fields []string
}

// parseEntries reads a reply with entries.
func parseEntries(v any) ([]entry, error) {
	raw, err := list(v)
	if err != nil {
		return nil, err
	}

	entries := make([]entry, 0, len(raw))
	for _, r := range raw {
		pair, err := list(r)
		if err != nil {
			return nil, err
		}
		if len(pair) != 2 {
			return nil, fmt.Errorf("%w: an entry has %d parts, want an ID and fields", errReply, len(pair))
		}

		id, ok := pair[0].(string)
		if !ok {
			return nil, fmt.Errorf("%w: %T, want an ID", errReply, pair[0])
		}
		fields, err := parseFields(pair[1])
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry{id, fields})
	}
	return entries, nil
}

// parseFields reads the fields of an entry.
func parseFields(v any) ([]string, error) {
	raw, err := list(v)
	if err != nil {
		return nil, err
	}
	if len(raw)%2 != 0 {
		return nil, fmt.Errorf("%w: %d names and values", errReply, len(raw))
	}

	fields := make([]string, len(raw))
	for i, f := range raw {
		text, ok := f.(string)
		if !ok {
			return nil, fmt.Errorf("%w: %T, want a field", errReply, f)
		}
		fields[i] = text
	}
	return fields, nil
}

// raw returns the fields as the protocol writes a list of strings.
func (e entry) raw() []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(e.fields))
	for _, f := range e.fields {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(f), f)
	}
	return b
}

// decode returns the message of an entry.
func (c SourceConfig) decode(e entry) (*yekbar.Message, error) {
	header, payload, err := c.readFields(e.fields)
	if err != nil {
		return nil, err
	}

	m := &yekbar.Message{Topic: c.Stream, Header: header, Payload: payload}
	structured, err := binding.ReadMessage(m)
	if err != nil {
		return nil, err
	}

	// If the field has two different values, nobody can tell which of them is the ID.
	usesIDField := m.ID == "" && c.ID != "" && !structured
	if usesIDField {
		ids := m.Header.Values(c.ID)
		for _, id := range ids {
			if string(id) != string(ids[0]) {
				return nil, errTwoValues(c.ID)
			}
		}
		m.ID = m.Header.Get(c.ID)
	}
	return m, nil
}

// readFields divides an entry's fields into header and payload. If several fields have the
// payload's name, the last one is the payload, because a header may have the same name.
func (c SourceConfig) readFields(fields []string) (header yekbar.Header, payload []byte, _ error) {
	payloadAt := -1
	for i := 0; i < len(fields); i += 2 {
		if fields[i] == c.Payload {
			payloadAt = i
		}
	}

	if payloadAt < 0 && c.Payload == allFields {
		return joinFields(fields, c.ID)
	}
	if payloadAt < 0 {
		return nil, nil, fmt.Errorf("it has no field %q. Set payload_field=* in the URL (SourceConfig.Payload) to make all fields one JSON object, or name the field with the payload there."+
			" A replay can't decode the entry, so read it again with yekbar rewind", c.Payload)
	}

	for i := 0; i < len(fields); i += 2 {
		if i != payloadAt {
			header = append(header, yekbar.HeaderField{Name: fields[i], Value: []byte(fields[i+1])})
		}
	}
	return header, []byte(fields[payloadAt+1]), nil
}

func errTwoValues(field string) error {
	return fmt.Errorf("it has the field %.80q twice, with different values", field)
}

// encode returns the fields of the entry for m. If a field of m and a header say the same
// thing, the field of m wins.
func (c PublisherConfig) encode(m *yekbar.Message) ([]string, error) {
	if m.Topic == "" {
		return nil, errors.New("its topic is empty: name the stream")
	}
	attributes, err := binding.Write(m)
	if err != nil {
		return nil, err
	}

	fields := make([]string, 0, 2*(len(attributes)+len(m.Header)+1))
	for _, f := range attributes {
		fields = append(fields, f.Name, string(f.Value))
	}
	for _, f := range binding.Sent(m) {
		if !binding.Owns(f.Name) {
			fields = append(fields, f.Name, string(f.Value))
		}
	}

	if c.Payload == allFields {
		if members := splitObject(m); members != nil {
			return append(fields, members...), nil
		}
	}
	return append(fields, c.Payload, string(m.Payload)), nil
}

// oldestID is before the first release of Redis with streams. An ID with an earlier time
// was not made from a clock.
var oldestID = time.Date(2017, 1, 1, 0, 0, 0, 0, time.UTC)

// receivedAt returns the time in an entry's ID, or the zero time if the server did not make
// the ID.
func receivedAt(id string) time.Time {
	ms, _, _ := strings.Cut(id, "-")
	n, err := strconv.ParseInt(ms, 10, 64)
	isPlausible := n >= oldestID.UnixMilli() && n <= oldestID.AddDate(1000, 0, 0).UnixMilli()
	if err != nil || !isPlausible {
		return time.Time{}
	}
	return time.UnixMilli(n)
}
