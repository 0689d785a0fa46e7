package terminal

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestTextStaysText(t *testing.T) {
	for text, want := range map[string]string{
		"Zoë\tمی\u200cخواهم 😀\n": "Zoë\tمی\u200cخواهم 😀\n",
		"a\x1b[2J\rb\x7f\x00":    `a\u001b[2J\u000db\u007f\u0000`,
		"\u009b31m\u202e\u2028":  `\u009b31m\u202e\u2028`,
		"\U000e0001":             `\udb40\udc01`,
		"\x9b\xc2a":              `\x9b\xc2a`,
	} {
		// A worker's output may be cut in the middle of a character.
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			var got strings.Builder
			if _, err := io.Copy(NewWriter(&got), in); err != nil || got.String() != want {
				t.Errorf("%q: %q, %v", text, &got, err)
			}
		}
	}
}

func TestJSONKeepsItsMeaning(t *testing.T) {
	const want = "\\\u009b\u202e\x1b\x7f\U000e0001\r\n"
	var text strings.Builder
	var got string
	if err := json.NewEncoder(NewWriter(&text)).Encode(want); err != nil || json.Unmarshal([]byte(text.String()), &got) != nil || got != want {
		t.Errorf("%s: %q, %v", &text, got, err)
	}
}
