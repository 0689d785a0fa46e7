package inputfile

import "testing"

func TestOnlyAMarkChangesTheEncoding(t *testing.T) {
	for file, want := range map[string]string{
		"":                           "",
		"Zoë":                        "Zoë",
		"\ufeffZoë":                  "Zoë",
		"\xff\xfeZ\x00o\x00\xeb\x00": "Zoë",
		"\xfe\xff\x00Z\x00o\x00\xeb": "Zoë",
		"Z\x00o\x00":                 "Z\x00o\x00",
		"Zo\xeb":                     "Zo\xeb",
		"\ufeffZo\xeb":               "Zo\xeb",
	} {
		if got, err := UTF8([]byte(file)); err != nil || string(got) != want {
			t.Errorf("%q: %q, %v; want %q", file, got, err, want)
		}
	}
}
