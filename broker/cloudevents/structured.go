package cloudevents

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// ReadStructured sets the fields and the payload of m from an event in the JSON
// format. Attributes without a field are added to the header, with the names of
// the binding.
//
// The payload is the event's data. If the event has data_base64, it is the
// decoded bytes. If data is a string and datacontenttype is not JSON, it is the
// string's text. Otherwise it is the JSON text of data, unchanged.
func (b *Binding) ReadStructured(event []byte, m *yekbar.Message) error {
	if err := b.readMembers(event, m); err != nil {
		return fmt.Errorf("yekbar/broker/cloudevents: structured mode: %w", err)
	}
	return nil
}

// A member is one member of a JSON object.
type member struct {
	name  string
	value json.RawMessage
}

func (b *Binding) readMembers(event []byte, m *yekbar.Message) error {
	if !utf8.Valid(event) {
		return errors.New("the event is not UTF-8")
	}
	if err := jsonscan.Check(event, '{'); err != nil {
		return fmt.Errorf("the event is not a JSON object: %w", err)
	}
	version, contentType := "", "application/json"
	var data, dataBase64 json.RawMessage
	for name, value := range jsonscan.Members(event) {
		if string(value) == "null" && name != "data" {
			continue // the same as a missing attribute
		}
		x := member{name, value}
		switch x.name {
		case "data":
			data = x.value
			continue
		case "data_base64":
			dataBase64 = x.value
			continue
		}
		f, known := fieldOf(x.name)
		v, err := attributeText(x, known || x.name == specVersion)
		if err != nil {
			return err
		}
		switch {
		case x.name == specVersion:
			version = v
			continue
		case x.name == dataContentType:
			contentType = v
		case known && f.set(m, v):
			continue
		}
		if len(m.Header) == cap(m.Header) { // append grows a long list in small steps, and copies it each time
			m.Header = slices.Grow(m.Header, len(m.Header))
		}
		m.Header.Add(b.Prefix+x.name, b.encode(v))
	}
	if err := checkVersion(version); err != nil {
		return err
	}
	payload, err := payloadOf(data, dataBase64, contentType)
	m.Payload = payload
	return err
}

// attributeText returns the text of an attribute. The JSON value must be a
// string, or, unless mustBeString, a boolean or a number.
func attributeText(x member, mustBeString bool) (string, error) {
	switch x.value[0] {
	case '"':
		var s string
		if err := json.Unmarshal(x.value, &s); err != nil {
			return "", err
		}
		// The JSON decoder turns half a surrogate pair into the replacement
		// character. Two different texts, such as two IDs, would then become
		// equal.
		if strings.ContainsRune(s, utf8.RuneError) && !bytes.ContainsRune(x.value, utf8.RuneError) && !bytes.Contains(bytes.ToLower(x.value), []byte(`\ufffd`)) {
			return "", fmt.Errorf("the member %q has half a surrogate pair", x.name)
		}
		return s, nil
	case '{', '[':
	default:
		if !mustBeString {
			return string(x.value), nil
		}
	}
	return "", fmt.Errorf("the member %q is not a string", x.name)
}

func payloadOf(data, dataBase64 json.RawMessage, contentType string) ([]byte, error) {
	if data != nil && dataBase64 != nil {
		return nil, errors.New("it has both data and data_base64")
	}
	if dataBase64 != nil {
		s, err := attributeText(member{"data_base64", dataBase64}, true)
		if err != nil {
			return nil, err
		}
		b, err := base64.StdEncoding.DecodeString(s)
		if err != nil {
			return nil, fmt.Errorf("data_base64: %w", err)
		}
		return b, nil
	}
	if len(data) > 0 && data[0] == '"' && !isJSON(contentType) {
		s, err := attributeText(member{"data", data}, true)
		return []byte(s), err
	}
	return bytes.Clone(data), nil
}

func isJSON(contentType string) bool {
	t, _, err := mime.ParseMediaType(contentType)
	_, sub, _ := strings.Cut(t, "/")
	return err == nil && (sub == "json" || strings.HasSuffix(sub, "+json"))
}

// WriteStructured returns m as an event in the JSON format. The event also has
// the attributes that are in the header of m, as the binding names them. The
// header content-type is that of the data: it becomes the attribute
// datacontenttype, unless the header has that too. ReadStructured returns the
// same payload, byte for byte.
//
// It is an error if ID, Source or Type is empty, which CloudEvents requires, or
// if an attribute is not UTF-8.
func (b *Binding) WriteStructured(m *yekbar.Message) ([]byte, error) {
	var out bytes.Buffer
	out.WriteString(`{"specversion":"1.0"`)
	put := func(name, value string) error {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return fmt.Errorf("yekbar/broker/cloudevents: the attribute %q is not UTF-8", name)
		}
		n, err := json.Marshal(name)
		if err != nil {
			return err
		}
		v, err := json.Marshal(value)
		if err != nil {
			return err
		}
		fmt.Fprintf(&out, ",%s:%s", n, v)
		return nil
	}
	for _, f := range fields {
		v := f.get(m)
		if v == "" {
			if f.name == "id" || f.name == "source" || f.name == "type" {
				return nil, fmt.Errorf("yekbar/broker/cloudevents: structured mode needs the attribute %q", f.name)
			}
			continue
		}
		if err := put(f.name, v); err != nil {
			return nil, err
		}
	}
	contentType := "application/json"
	seen := map[string]bool{"data": true, "data_base64": true}
	if v := b.contentType(m.Header); v != "" {
		seen[dataContentType], contentType = true, v
		if err := put(dataContentType, v); err != nil {
			return nil, err
		}
	}
	for _, f := range m.Header {
		name, ok := b.attribute(f.Name)
		if !ok || b.Prefix == "" || b.Owns(f.Name) || seen[name] {
			continue
		}
		seen[name] = true
		v, err := b.decode(string(f.Value))
		if err != nil {
			return nil, fmt.Errorf("yekbar/broker/cloudevents: header %q: %w", f.Name, err)
		}
		if name == dataContentType {
			continue // it is empty, and a reader would then not take the data for JSON
		}
		if err := put(name, v); err != nil {
			return nil, err
		}
	}
	switch p := m.Payload; {
	case len(p) == 0:
	case isJSON(contentType) && utf8.Valid(p) && json.Valid(p) && len(bytes.TrimSpace(p)) == len(p):
		out.WriteString(`,"data":`)
		out.Write(p)
	default:
		fmt.Fprintf(&out, `,"data_base64":%q`, base64.StdEncoding.EncodeToString(p))
	}
	out.WriteByte('}')
	return out.Bytes(), nil
}
