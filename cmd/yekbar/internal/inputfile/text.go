package inputfile

import (
	"bytes"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// UTF8 removes a file's byte-order mark, and converts the file if the mark says UTF-16. Other
// bytes stay unchanged, so that the caller can point at one that is not UTF-8.
func UTF8(file []byte) ([]byte, error) {
	return io.ReadAll(decode(bytes.NewReader(file), encoding.Nop))
}

// decode converts r to UTF-8. unmarked is the encoding of a file without a byte-order mark.
func decode(r io.Reader, unmarked encoding.Encoding) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(unmarked.NewDecoder()))
}
