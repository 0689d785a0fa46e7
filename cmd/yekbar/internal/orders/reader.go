package orders

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/inputfile"
)

// MaxLine is the maximum length of a line in bytes.
const MaxLine = 8 << 20

// maxSkipped is the length in bytes up to which a longer line is skipped. Beyond it
// the Reader gives up: the line may have no end.
const maxSkipped = 64 << 20

// A Source returns orders one by one, and io.EOF after the last one. After a
// *LineError, Next can be called again; after any other error it can't.
type Source interface {
	// Next returns an order and its JSON, which is valid until the next call.
	Next() (*Order, []byte, error)
}

// A LineError says that a line is not an order.
type LineError struct {
	Line int // the first one is 1
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns Err.
func (e *LineError) Unwrap() error { return e.Err }

// A Reader reads a file with one order per line. It skips blank lines. The file
// may be compressed with gzip, or in UTF-16 with a byte-order mark. Only one
// line at a time is in memory.
type Reader struct {
	in   *bufio.Reader
	buf  []byte
	line int
}

// NewReader returns a Reader for r. It reads the first bytes to find out the
// format.
func NewReader(r io.Reader) (*Reader, error) {
	text, err := inputfile.NewLineReader(r, encoding.Nop)
	if err != nil {
		return nil, err
	}
	lines := bufio.NewReaderSize(text, 64<<10)
	// An error is returned again after the text before it.
	begin, _ := lines.Peek(1024)
	if bytes.HasPrefix(bytes.TrimSpace(begin), []byte("[")) {
		return nil, errors.New("it is one JSON array, and each order must stand on a line of its own: jq -c '.[]' FILE writes them so")
	}
	return &Reader{in: lines}, nil
}

// Next implements Source.
func (r *Reader) Next() (*Order, []byte, error) {
	for {
		text, err := r.next()
		if err != nil {
			return nil, nil, err
		}
		if len(text) == 0 {
			continue
		}
		o, err := Parse(text)
		if err != nil {
			return nil, nil, &LineError{r.line, err}
		}
		return o, text, nil
	}
}

// Line returns the number of the last line that was read.
func (r *Reader) Line() int { return r.line }

// Count reads to the end and returns how many lines are not blank.
func (r *Reader) Count() (int, error) {
	n := 0
	for {
		text, err := r.next()
		var long *LineError
		switch {
		case errors.Is(err, io.EOF):
			return n, nil
		case errors.As(err, &long):
			continue
		case err != nil:
			return n, err
		case len(text) > 0:
			n++
		}
	}
}

// next returns the next line, without white space at its beginning and end.
func (r *Reader) next() ([]byte, error) {
	r.buf = r.buf[:0]
	size := 0
	for {
		part, err := r.in.ReadSlice('\n')
		size += len(part)
		if size <= MaxLine {
			r.buf = append(r.buf, part...)
		}
		if size > maxSkipped {
			return nil, fmt.Errorf("line %d has no end within %d MiB, and the limit for a line is %d MiB: write one order on each line", r.line+1, maxSkipped>>20, MaxLine>>20)
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if errors.Is(err, io.EOF) && size == 0 {
			return nil, io.EOF
		}
		r.line++
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("broke off in line %d: %w", r.line, err)
		}
		if size > MaxLine {
			return nil, &LineError{r.line, fmt.Errorf("longer than %d bytes", MaxLine)}
		}
		return bytes.TrimSpace(r.buf), nil
	}
}
