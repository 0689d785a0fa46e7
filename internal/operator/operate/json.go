package operate

import (
	"bytes"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
)

// A Time is written to JSON in UTC. The zero time is null.
type Time struct{ time.Time }

// MarshalJSON implements json.Marshaler.
func (t Time) MarshalJSON() ([]byte, error) {
	if t.IsZero() {
		return []byte("null"), nil
	}
	return t.UTC().MarshalJSON()
}

// Seconds is a duration that is written to JSON in seconds, to the millisecond.
type Seconds time.Duration

// MarshalJSON implements json.Marshaler.
func (s Seconds) MarshalJSON() ([]byte, error) {
	return json.Marshal(float64(time.Duration(s).Milliseconds()) / 1000)
}

// Bytes are written to JSON as {text} if they are UTF-8, else as {base64}. Nil is null.
type Bytes []byte

// MarshalJSON implements json.Marshaler.
func (b Bytes) MarshalJSON() ([]byte, error) {
	var value any
	if !utf8.Valid(b) {
		value = map[string][]byte{"base64": b}
	} else if b != nil {
		value = map[string]string{"text": string(b)}
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false) // the caller's encoder decides
	err := e.Encode(value)
	return out.Bytes(), err
}

// A Header is one header of a message.
type Header struct {
	Name  string `json:"name"`
	Value Bytes  `json:"value"`
}

func newHeaders(h yekbar.Header) []Header {
	all := []Header{}
	for _, f := range h {
		all = append(all, Header{f.Name, f.Value})
	}
	return all
}
