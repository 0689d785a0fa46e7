// Package progress shows the progress of a long command on standard error.
package progress

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

const (
	lineEvery     = 2 * time.Second        // without a terminal: a new line each time
	terminalEvery = 150 * time.Millisecond // on a terminal: one line that is overwritten
)

// A Progress shows the progress. On a terminal it overwrites one line;
// otherwise it prints a new line every two seconds. It is safe for concurrent
// use.
type Progress struct {
	mu      sync.Mutex
	w       io.Writer
	columns int // width of the terminal; 0: w is not a terminal
	shown   string
	last    time.Time
}

// New returns a Progress that writes to w. columns is the width of the
// terminal; 0: w is not a terminal.
func New(w io.Writer, columns int) *Progress { return &Progress{w: w, columns: columns} }

// Show shows a line, unless the last one is too recent.
func (p *Progress) Show(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	every := lineEvery
	if p.columns > 0 {
		every = terminalEvery
		line = line[:min(len(line), p.columns-1)] // a line that wraps can't be overwritten
	}
	if now.Sub(p.last) < every || line == p.shown {
		return
	}
	p.last = now
	p.shown = line
	if p.columns > 0 {
		p.clear()
		p.write(line)
	} else {
		p.write(line + "\n")
	}
}

// Say prints a line that is not overwritten.
func (p *Progress) Say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.columns > 0 && p.shown != "" {
		p.clear()
	}
	p.write(fmt.Sprintf(format, args...) + "\n")
	if p.columns > 0 && p.shown != "" {
		p.write(p.shown)
	}
}

// End clears the line of progress.
func (p *Progress) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.columns > 0 && p.shown != "" {
		p.clear()
		p.shown = ""
	}
}

// clear empties the line of the cursor.
func (p *Progress) clear() { _, _ = io.WriteString(terminal.Raw(p.w), "\r\x1b[K") }

// write ignores errors: the command goes on if nobody can see its progress.
func (p *Progress) write(s string) { _, _ = io.WriteString(p.w, s) }
