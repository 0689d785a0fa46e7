package push

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
)

var binding = cloudevents.Binding{Prefix: "ce-"}

// repeats is the attribute for headers that don't fit a map of texts: further values of a name,
// and values that are not UTF-8. It is a JSON array of objects with Name, and Value as base64.
const repeats = "yekbar-repeats"

// Decode makes an item of a message whose broker has a map of attributes. They become its
// headers. CloudEvents attributes such as ce-id, which a [Publisher] writes, replace the fields
// of m, except for an OrderingKey. If they are invalid, the item has Err. place is Item.Place.
func Decode(m yekbar.Message, attributes map[string]string, place string) Item {
	it := Item{Message: &m, Raw: m.Payload, Place: place}
	key := m.OrderingKey
	m.Header = slices.Clone(m.Header)
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if name != repeats {
			m.Header.Add(name, attributes[name])
		}
	}

	var more yekbar.Header
	if text, ok := attributes[repeats]; ok && json.Unmarshal([]byte(text), &more) != nil {
		it.Err = fmt.Errorf("yekbar/push: the attribute %s is not a JSON array of headers", repeats)
	} else {
		m.Header = append(m.Header, more...)
		_, it.Err = binding.ReadMessage(&m)
	}
	m.OrderingKey = cmp.Or(key, m.OrderingKey)

	// The dead letter of an undecodable item has only Raw, so Raw gets the attributes too.
	if it.Err != nil {
		storable := maps.Clone(attributes)
		maps.DeleteFunc(storable, func(name, _ string) bool { return isCredential(name) })
		it.Raw = fmt.Appendf(nil, "%q\n\n%s", storable, it.Raw)
	}
	return it
}

// encode returns the attributes from which Decode restores the fields and headers of m.
func encode(m *yekbar.Message) (map[string]string, error) {
	fields, err := binding.Write(m)
	if err != nil {
		return nil, err
	}

	// A header with the name of the attribute repeats must go into that attribute itself.
	attributes := map[string]string{}
	seen := map[string]bool{repeats: true}
	var more yekbar.Header
	for _, f := range append(fields, binding.Sent(m)...) {
		switch {
		case !utf8.ValidString(f.Name):
			return nil, fmt.Errorf("the name of the header %q is not UTF-8", f.Name)
		case seen[f.Name] || !utf8.Valid(f.Value):
			more = append(more, f)
		default:
			attributes[f.Name] = string(f.Value)
		}
		seen[f.Name] = true
	}
	if more == nil {
		return attributes, nil
	}

	text, err := json.Marshal(more)
	attributes[repeats] = string(text)
	return attributes, err
}
