package terminal

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// FuzzSafe checks that no character that could control a terminal is printed.
func FuzzSafe(f *testing.F) {
	for _, s := range []string{"", "a\x1b[2J", "\u202eabc", "\xff\xfe", "می\u200cخواهم", "\u009b31m", "\ufffd", "\U000e0001", "a\\b"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, r := range words.Safe(s) + words.ShellQuote(s) {
			if !words.Printable(r) {
				t.Errorf("%q: %q is printed", s, r)
			}
		}
		var b bytes.Buffer
		if err := WriteJSON(&b, map[string]string{"s": s}); err != nil {
			t.Fatal(err)
		}
		var back map[string]string
		if err := json.Unmarshal(b.Bytes(), &back); err != nil || utf8.ValidString(s) && back["s"] != s {
			t.Errorf("%q came back as %q: %v", s, back["s"], err)
		}
		for _, r := range strings.TrimSuffix(b.String(), "\n") {
			if !words.Printable(r) {
				t.Errorf("%q: %q is in the JSON", s, r)
			}
		}
		if isText([]byte(s)) {
			for _, r := range s {
				if !words.Printable(r) && r != '\n' && r != '\t' && r != '\r' {
					t.Errorf("%q is taken for text", s)
				}
			}
		}
	})
}
