package inputfile

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding"
)

func TestLinesEndAlike(t *testing.T) {
	const want = "a\n\nZoë\nb"
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	if _, err := io.WriteString(z, "\ufeff"+want); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]string{
		"line feeds": want, "Windows": strings.ReplaceAll(want, "\n", "\r\n"), "old Mac": strings.ReplaceAll(want, "\n", "\r"), "gzip": zipped.String(),
	} {
		r, err := NewLineReader(strings.NewReader(file), encoding.Nop)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(iotest.OneByteReader(r)); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
