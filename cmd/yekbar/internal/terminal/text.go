package terminal

import (
	"encoding/json"
	"io"

	"github.com/yekbar-go/yekbar/internal/operate"
)

// WriteJSON writes a value as JSON on one line. It also escapes the characters that
// JSON allows but that could control a
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(NewWriter(w))
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// Wrap makes s safe to print and breaks it into lines of 80 columns.
func Wrap(s string, indent int) string { return operate.Wrap(s, indent) }
