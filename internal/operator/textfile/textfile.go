package textfile

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// An Error says what is wrong at a place in a text. The first Line and Column
// are 1. A column is one character.
type Error struct {
	Line, Column int
	Problem      string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Problem)
}

// errorAt returns an Error for the byte at text[offset].
func errorAt(text []byte, offset int, format string, args ...any) error {
	before := text[:offset]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return &Error{bytes.Count(before, []byte("\n")) + 1, utf8.RuneCount(line) + 1, fmt.Sprintf(format, args...)}
}

// Text returns a file's text without a byte-order mark. If the file is not UTF-8, the error is
// an *Error.
func Text(file []byte) ([]byte, error) {
	text := bytes.TrimPrefix(file, []byte("\ufeff"))
	return text, Check(text)
}

// Check returns an *Error for the first byte that is NUL or not valid UTF-8.
func Check(text []byte) error {
	for i := 0; i < len(text); {
		c, size := utf8.DecodeRune(text[i:])
		switch {
		case c == 0, c == utf8.RuneError && size == 1:
			return errorAt(text, i, "%s", notText(text[i]))
		}
		i += size
	}
	return nil
}

// notText describes a byte that is not text.
func notText(b byte) string {
	if b == 0 {
		return "a NUL byte. The file is not text, or it is in UTF-16: save it as UTF-8"
	}
	return fmt.Sprintf("byte %02X is not UTF-8. The file is probably in another encoding, such as UTF-16 or Windows-1252: save it as UTF-8, or convert it with iconv -f ENCODING -t UTF-8", b)
}
