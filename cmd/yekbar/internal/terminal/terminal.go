// Package terminal keeps text from messages, files and databases from
// controlling a terminal. All of the program's output goes through a [Writer].
package terminal

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Writer escapes all characters that are not printable, except tabs and the
// ends of lines. It uses the escapes of JSON, such as \u001b, so JSON keeps its
// meaning. A byte that is not UTF-8 becomes \xff. It is safe for concurrent use.
type Writer struct {
	mu   sync.Mutex
	to   io.Writer
	part []byte // the beginning of a character
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := p
	if len(w.part) > 0 {
		text = append(w.part, p...)
	}
	safe := make([]byte, 0, len(text))
	for len(text) > 0 && utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1:
			safe = fmt.Appendf(safe, `\x%02x`, text[0])
		case words.Printable(r), r == '\n', r == '\t', r == '\r' && len(text) > 1 && text[1] == '\n':
			safe = append(safe, text[:size]...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				safe = fmt.Appendf(safe, `\u%04x`, unit)
			}
		}
		text = text[size:]
	}
	w.part = append([]byte(nil), text...)
	if _, err := w.to.Write(safe); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw returns the writer behind w if w is a *Writer, and otherwise w.
func Raw(w io.Writer) io.Writer {
	if safe, ok := w.(*Writer); ok {
		return safe.to
	}
	return w
}

// Columns returns the width of the terminal behind w, or 0 if there is none.
func Columns(w io.Writer) int {
	f, ok := Raw(w).(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}
