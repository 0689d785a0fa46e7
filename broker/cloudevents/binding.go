package cloudevents

import (
	"errors"
	"strings"
	"unicode/utf8"
)

// A Binding says how a transport writes attributes into headers.
type Binding struct {
	// Prefix stands before the attribute's name in the name of the header.
	Prefix string
	// Also has further prefixes that are accepted in received messages.
	Also []string
	// Fold ignores upper and lower case in the names of headers.
	Fold bool
	// Percent writes some characters of a value as %XX, as the HTTP binding
	// requires: everything except printable ASCII, and also spaces, quotes and
	// percent signs.
	Percent bool
}

// The bindings of CloudEvents 1.0.
var (
	HTTP  = Binding{Prefix: "ce-", Fold: true, Percent: true}
	NATS  = Binding{Prefix: "ce-", Fold: true, Percent: true} // from 1.0.3-wip, the first version with a binary mode
	Kafka = Binding{Prefix: "ce_"}
	AMQP  = Binding{Prefix: "cloudEvents:", Also: []string{"cloudEvents_"}}
	MQTT  = Binding{}
)

// Owns reports whether a header belongs to Write: it is specversion, or an
// attribute that a Message has a field for.
func (b *Binding) Owns(header string) bool {
	name, ok := b.attribute(header)
	if !ok {
		return false
	}
	_, ok = fieldOf(name)
	return ok || name == specVersion
}

// attribute returns the name of the attribute that a header has, if it has one.
func (b *Binding) attribute(header string) (name string, ok bool) {
	if b.Fold {
		header = strings.ToLower(header)
	}
	for _, p := range append([]string{b.Prefix}, b.Also...) {
		name, ok = strings.CutPrefix(header, p)
		if ok {
			return name, name != ""
		}
	}
	return "", false
}

const hexDigits = "0123456789ABCDEF"

// encode returns an attribute's value as it is written into a header.
func (b *Binding) encode(s string) string {
	if !b.Percent {
		return s
	}
	var e strings.Builder
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' || c == '"' || c == '%' {
			e.Write([]byte{'%', hexDigits[c>>4], hexDigits[c&15]})
		} else {
			e.WriteByte(c)
		}
	}
	return e.String()
}

var errNotUTF8 = errors.New("the value is not UTF-8")

// decode returns the value of an attribute that a header has. It removes the
// quotes that older encoders write. A percent sign without two hex digits is
// left as it is.
func (b *Binding) decode(s string) (string, error) {
	if b.Percent {
		s = unescape(unquote(s))
	}
	if !utf8.ValidString(s) {
		return "", errNotUTF8
	}
	return s, nil
}

func unquote(s string) string {
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return s
	}
	in := s[1 : len(s)-1]
	var u strings.Builder
	for i := 0; i < len(in); i++ {
		if in[i] == '"' {
			return s // this is not one quoted string
		}
		if in[i] == '\\' {
			i++
			if i == len(in) {
				return s
			}
		}
		u.WriteByte(in[i])
	}
	return u.String()
}

func unescape(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	var u strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			hi, lo := hexValue(s[i+1]), hexValue(s[i+2])
			if hi >= 0 && lo >= 0 {
				u.WriteByte(byte(hi<<4 | lo))
				i += 2
				continue
			}
		}
		u.WriteByte(s[i])
	}
	return u.String()
}

// hexValue returns the value of a hex digit, or -1.
func hexValue(c byte) int {
	if 'a' <= c && c <= 'f' {
		c -= 'a' - 'A'
	}
	return strings.IndexByte(hexDigits, c)
}
