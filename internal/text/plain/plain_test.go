package plain_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

func TestShortTextsKeepTheirMeaning(t *testing.T) {
	for _, test := range []struct{ text, cut, line string }{
		{"", "", ""},
		{`no "article" in C:\stock`, `no "article" in C:\stock`, `no "article" in C:\stock`},
		{"می\u200cشود 👩\u200d🔧 \ufffd", "می\u200cشود 👩\u200d🔧 \ufffd", "می\u200cشود 👩\u200d🔧 \ufffd"},
		{"a\r\nb\x00\x1b[2J\x7f", "a\r\nb\x00\x1b[2J\x7f", `a\r\nb\x00\x1b[2J\x7f`},
		{"\u009b\u202e\u2066\u2028", "\u009b\u202e\u2066\u2028", `\u009b\u202e\u2066\u2028`},
		{"a\xff\xc3", "a\ufffd\ufffd", `a\xff\xc3`},
	} {
		if got := plain.Cut(test.text); got != test.cut {
			t.Errorf("Cut(%q) = %q, want %q", test.text, got, test.cut)
		}
		if got := plain.Line(test.text); got != test.line {
			t.Errorf("Line(%q) = %q, want %q", test.text, got, test.line)
		}
	}
	if longest := strings.Repeat("x", plain.MaxText); plain.Cut(longest) != longest {
		t.Error("a text of MaxText bytes was cut")
	}
}

func TestLongTextsAreCutInTheMiddle(t *testing.T) {
	for name, cut := range map[string]func(string) string{"Cut": plain.Cut, "Line": plain.Line} {
		for _, filler := range []string{"x", "é", "€", "👩", "\xff", "\x80", "\x00", "\u202e"} {
			for _, n := range []int{plain.MaxText, 512 << 10} {
				text := "first " + strings.Repeat(filler, n) + " last"
				got := cut(text)
				if len(got) > plain.MaxText || !utf8.ValidString(got) || !strings.HasPrefix(got, "first ") || !strings.HasSuffix(got, " last") ||
					!strings.Contains(got, fmt.Sprintf("cut from %d bytes", len(text))) {
					t.Errorf("%s of %d times %q has %d bytes: %.40q", name, n, filler, len(got), got)
				}
				if cut(got) != got {
					t.Errorf("%s of %d times %q is cut again", name, n, filler)
				}
			}
		}
	}
}

func TestQuoteKeepsAnyStoredID(t *testing.T) {
	if id := "\xff\u202e" + strings.Repeat("x", 508); plain.Quote(id) != fmt.Sprintf("%q", id) {
		t.Errorf("Quote returned %s", plain.Quote(id))
	}
	if got := plain.Quote(strings.Repeat("x", 1<<20)); len(got) > 514 || !strings.Contains(got, "cut from") {
		t.Errorf("Quote returned %.600s", got)
	}
}

func TestACutErrorIsStillFound(t *testing.T) {
	err := plain.Error(&fs.PathError{Op: "open", Path: strings.Repeat("x", 1<<20), Err: fs.ErrNotExist})
	if len(err.Error()) > plain.MaxText || !errors.Is(err, fs.ErrNotExist) || !errors.As(err, new(*fs.PathError)) {
		t.Errorf("the error has %d bytes, or has lost its cause", len(err.Error()))
	}
	for _, same := range []error{nil, fs.ErrNotExist, (*fs.PathError)(nil)} {
		if plain.Error(same) != same {
			t.Errorf("%#v was wrapped", same)
		}
	}
}

func TestLoggerCutsAndEscapes(t *testing.T) {
	var b strings.Builder
	text := "\u009b\u202e\x7f" + strings.Repeat("x", 1<<20)
	log := plain.Logger(slog.New(slog.NewJSONHandler(&b, nil)))
	log.With("consumer", text).WithGroup("g").Info("failed", "message", text, "error", errors.New(text), "attempt", 3, "stack", "a\nb")
	if got := b.String(); len(got) > 4*plain.MaxText || strings.ContainsAny(got, "\u009b\u202e\x7f") || !strings.Contains(got, `"attempt":3,"stack":"a\nb"`) {
		t.Errorf("the log has %d bytes: %.200q", len(got), got)
	}
}
