package subprocess

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// output collects what a process prints.
type output struct {
	mu      sync.Mutex
	text    strings.Builder
	lines   []string
	split   int           // how many bytes of text are in lines
	next    int           // index of the first line that no search has looked at
	changed chan struct{} // closed and replaced with each new line
}

func (o *output) Write(printed []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.text.Write(printed)
	for line := range strings.Lines(o.text.String()[o.split:]) {
		if strings.HasSuffix(line, "\n") {
			o.addLine(line)
		}
	}
	return len(printed), nil
}

// finish adds the last line if it has no newline. Call it when the process has ended.
func (o *output) finish() {
	o.mu.Lock()
	defer o.mu.Unlock()

	if rest := o.text.String()[o.split:]; rest != "" {
		o.addLine(rest)
	}
}

// addLine needs the lock.
func (o *output) addLine(line string) {
	o.split += len(line)

	// A part of text would keep the builder's buffer alive after the builder has outgrown it.
	o.lines = append(o.lines, strings.Clone(strings.TrimRight(line, "\r\n")))

	close(o.changed)
	o.changed = make(chan struct{})
}

// search looks for a line among those that no search has looked at. If it finds
// none, it returns the channel that the next line closes.
func (o *output) search(match func(line string) bool) (line string, found bool, changed <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for o.next < len(o.lines) {
		line := o.lines[o.next]
		o.next++
		if match(line) {
			return line, true, nil
		}
	}
	return "", false, o.changed
}

// Output returns what the process has printed so far. It is complete when the process has ended.
func (p *Process) Output() string {
	p.output.mu.Lock()
	defer p.output.mu.Unlock()
	return p.output.text.String()
}

// Lines returns the lines that the process has printed so far.
func (p *Process) Lines() []string {
	p.output.mu.Lock()
	defer p.output.mu.Unlock()
	return slices.Clone(p.output.lines)
}

// WaitLine waits until the process prints one of the lines, and returns it.
// Other lines before it are passed over: no later call finds them.
func (p *Process) WaitLine(longest time.Duration, wanted ...string) (string, error) {
	return p.Wait(longest, fmt.Sprintf("%q", wanted), func(line string) bool { return slices.Contains(wanted, line) })
}

// WaitPrefix is like WaitLine for a line that begins with prefix.
func (p *Process) WaitPrefix(longest time.Duration, prefix string) (string, error) {
	return p.Wait(longest, fmt.Sprintf("a line that begins with %q", prefix), func(line string) bool { return strings.HasPrefix(line, prefix) })
}

// Wait is like WaitLine for a line that match accepts. An error describes that
// line by what.
func (p *Process) Wait(longest time.Duration, what string, match func(line string) bool) (string, error) {
	timeout := time.NewTimer(longest)
	defer timeout.Stop()
	ended := p.ended
	for {
		line, found, changed := p.output.search(match)
		if found {
			return line, nil
		}
		if ended == nil { // the last lines have been searched as well
			return "", fmt.Errorf("the process ended before it printed %s: %w", what, errors.Join(errors.New("it ended too early"), p.err))
		}
		select {
		case <-changed:
		case <-ended:
			ended = nil
		case <-timeout.C:
			return "", fmt.Errorf("the process did not print %s within %v", what, longest)
		}
	}
}
