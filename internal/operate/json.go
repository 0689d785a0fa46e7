package operate

import (
	"encoding/base64"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
)

// bytesJSON has bytes as text if they are UTF-8, else as base64.
type bytesJSON struct {
	Text   *string `json:"text,omitempty"`
	Base64 *string `json:"base64,omitempty"`
}

func newBytesJSON(p []byte) *bytesJSON {
	if p == nil {
		return nil
	}
	s := string(p)
	if utf8.ValidString(s) {
		return &bytesJSON{Text: &s}
	}
	s = base64.StdEncoding.EncodeToString(p)
	return &bytesJSON{Base64: &s}
}

type headerJSON struct {
	Name  string     `json:"name"`
	Value *bytesJSON `json:"value"`
}

func newHeadersJSON(h yekbar.Header) []headerJSON {
	all := []headerJSON{}
	for _, f := range h {
		all = append(all, headerJSON{f.Name, newBytesJSON(f.Value)})
	}
	return all
}

// timeJSON returns a time in UTC for JSON. It returns nil, which becomes null,
// for the zero time.
func timeJSON(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}
