package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// sample is how many bytes are examined to recognise UTF-16 without a
// byte-order mark.
const sample = 4096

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

// Decode returns the text of a file as UTF-8, without a byte-order mark. If the
// file is not text, the error is an *Error, or says that the UTF-16 is broken.
func Decode(file []byte) ([]byte, error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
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
		return "a NUL byte: this is not a text file"
	}
	return fmt.Sprintf("byte %02X is not UTF-8. The file is probably in an older encoding, such as Windows-1252: save it as UTF-8, or convert it with iconv -f ENCODING -t UTF-8", b)
}

// NewReader returns a reader for the text of r without its byte-order mark. It
// converts UTF-16 to UTF-8, also without a mark. It doesn't change or check
// anything else; use Check.
func NewReader(r io.Reader) (io.Reader, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	head, err := in.Peek(sample)
	if len(head) == 0 && err != nil && !errors.Is(err, io.EOF) {
		return nil, err // if there is text before the error, the error is returned again after it
	}
	order, mark := encodingOf(head)
	if _, err := in.Discard(mark); err != nil {
		return nil, err
	}
	if order == nil {
		return in, nil
	}
	return &utf16Reader{in: in, order: order}, nil
}

// encodingOf returns the byte order if the text is UTF-16, and nil otherwise.
// It also returns the length of the byte-order mark.
func encodingOf(head []byte) (order binary.ByteOrder, mark int) {
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return nil, 3
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return binary.LittleEndian, 2
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return binary.BigEndian, 2
	}
	// In UTF-16, an ASCII character has a zero byte, always on the same side.
	// UTF-8 text has no zero bytes.
	var zeros [2]int
	for i, b := range head {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch enough := max(1, len(head)/16); {
	case zeros[1] >= enough && zeros[1] > 8*zeros[0]:
		return binary.LittleEndian, 0
	case zeros[0] >= enough && zeros[0] > 8*zeros[1]:
		return binary.BigEndian, 0
	}
	return nil, 0
}

// A utf16Reader converts UTF-16 to UTF-8.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	text  []byte // converted, but not read yet
	err   error  // returned after text
}

// Read implements io.Reader.
func (r *utf16Reader) Read(p []byte) (int, error) {
	for len(r.text) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.decode(4096)
	}
	n := copy(p, r.text)
	r.text = r.text[n:]
	return n, nil
}

// decode converts up to n characters.
func (r *utf16Reader) decode(n int) {
	r.text = r.text[:0]
	for range n {
		c, err := r.next()
		if err != nil {
			r.err = err
			return
		}
		r.text = utf8.AppendRune(r.text, c)
	}
}

var errUTF16 = errors.New("the file begins in UTF-16, but is broken later: save it again as UTF-8")

func (r *utf16Reader) next() (rune, error) {
	first, err := r.unit()
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	second, err := r.unit()
	if errors.Is(err, io.EOF) {
		return 0, errUTF16
	}
	if err != nil {
		return 0, err
	}
	c := utf16.DecodeRune(first, second)
	if c == utf8.RuneError {
		return 0, errUTF16
	}
	return c, nil
}

func (r *utf16Reader) unit() (rune, error) {
	var b [2]byte
	_, err := io.ReadFull(r.in, b[:])
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, errUTF16
	}
	return rune(r.order.Uint16(b[:])), err
}
