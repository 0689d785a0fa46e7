package textfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
)

// NewLineReader is like NewReader, for files that are read line by line. The
// file may be compressed with gzip. A carriage return, with or without a line
// feed, becomes a line feed.
func NewLineReader(r io.Reader) (io.Reader, error) {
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
	text, err := NewReader(file)
	if err != nil {
		return nil, err
	}
	return &lineReader{in: bufio.NewReaderSize(text, 64<<10)}, nil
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
