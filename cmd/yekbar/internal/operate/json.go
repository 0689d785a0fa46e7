package operate

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

// WriteJSON writes a value as JSON on one line. It also escapes the characters that
// JSON allows but that could control a terminal.
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(terminal.NewWriter(w))
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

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
