package words

import "testing"

func TestShellQuote(t *testing.T) {
	for s, want := range map[string]string{
		"a-1": "a-1", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$(x)": "'$(x)'", "*": "'*'", "a\nb": `$'a\nb'`, "\x1b'": `$'\x1b\''`, "~": "'~'", "ü": "'ü'",
		"ü\xff": `$'ü\xff'`, "\u202e1": `$'\342\200\2561'`,
	} {
		if got := ShellQuote(s); got != want {
			t.Errorf("%q: %s, want %s", s, got, want)
		}
	}
}
