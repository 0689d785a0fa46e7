package inputfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
)

// NewLineReader returns the text of r in UTF-8, for files that are read line by line. unmarked is
// the encoding of a file without a byte-order mark; with encoding.Nop its bytes stay unchanged.
//
// The file may be compressed with gzip. A carriage return, with or without a line feed, becomes a
// line feed.
func NewLineReader(r io.Reader, unmarked encoding.Encoding) (io.Reader, error) {
	in := bufio.NewReader(r)
	magic, err := in.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	file := io.Reader(in)
	if bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		if file, err = gzip.NewReader(in); err != nil {
			return nil, fmt.Errorf("not the gzip it begins like: %w", err)
		}
	}
	return &lineReader{in: bufio.NewReaderSize(decode(file, unmarked), 64<<10)}, nil
}

type lineReader struct {
	in *bufio.Reader
	cr bool // the last byte was a carriage return
}

// Read implements io.Reader.
func (r *lineReader) Read(p []byte) (n int, err error) {
	for n < len(p) {
		c, err := r.in.ReadByte()
		if err != nil {
			return n, err
		}
		after := r.cr
		r.cr = c == '\r'
		switch {
		case c == '\r':
			c = '\n'
		case c == '\n' && after:
			continue
		}
		p[n] = c
		n++
	}
	return n, nil
}
