package messageids

import "testing"

func TestOriginalOf(t *testing.T) {
	const odd = "eu|\"4\n2\": message \xff"
	for stored, want := range map[string]string{
		// Earlier releases have stored this text.
		`yekbar: consumer "stock": message "/shop 42" was already claimed at 2026-12-18T16:32:16Z`: "/shop 42",
		"wrapped: " + ConflictPrefix(`a "b"`, odd) + " was":                                        odd,
		`yekbar: consumer "stock": message "/shop 4`:                                               "",
		"another error": "",
	} {
		if got := OriginalOf(stored); got != want {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}
