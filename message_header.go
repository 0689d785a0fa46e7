package yekbar

import (
	"strings"
)

// A Header is a message's list of names and values, in order. A name may occur
// several times. Names are compared exactly, with upper and lower case.
type Header []HeaderField

// A HeaderField is one name and one value.
type HeaderField struct {
	Name  string
	Value []byte
}

// Get returns the first value of name, or "" if there is none.
func (h Header) Get(name string) string {
	for _, f := range h {
		if f.Name == name {
			return string(f.Value)
		}
	}
	return ""
}

// Values returns all values of name, in order.
func (h Header) Values(name string) [][]byte {
	var vs [][]byte
	for _, f := range h {
		if f.Name == name {
			vs = append(vs, f.Value)
		}
	}
	return vs
}

// only returns the value of name, or "". ok is false if there are two different values.
func (h Header) only(name string, anyCase bool) (value string, ok bool) {
	found := false
	for _, f := range h {
		matches := f.Name == name || (anyCase && strings.EqualFold(f.Name, name))
		if !matches {
			continue
		}

		if found && value != string(f.Value) {
			return "", false
		}
		value = string(f.Value)
		found = true
	}
	return value, true
}

// Add appends a field, even if there are others of that name.
func (h *Header) Add(name, value string) {
	*h = append(*h, HeaderField{Name: name, Value: []byte(value)})
}

// Set replaces all values of name by one value, in the position of the first.
func (h *Header) Set(name, value string) {
	kept := make(Header, 0, len(*h)+1)
	replaced := false
	for _, f := range *h {
		if f.Name != name {
			kept = append(kept, f)
		} else if !replaced {
			kept = append(kept, HeaderField{Name: name, Value: []byte(value)})
			replaced = true
		}
	}

	if !replaced {
		kept.Add(name, value)
	}
	*h = kept
}

// Del removes all values of name.
func (h *Header) Del(name string) {
	kept := make(Header, 0, len(*h))
	for _, f := range *h {
		if f.Name != name {
			kept = append(kept, f)
		}
	}
	*h = kept
}
