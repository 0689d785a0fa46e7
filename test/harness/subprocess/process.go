package subprocess

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// endBound is how long a process may take to end after SIGTERM.
const endBound = time.Minute

// Test is the part of testing.TB that Start needs. The soak is no test, and has its own.
type Test interface {
	Helper()
	Cleanup(func())
	Fatal(...any)
	Failed() bool
	Logf(string, ...any)
}

// A Process is a running role.
type Process struct {
	t      Test
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stderr bytes.Buffer  // to be read after ended
	ended  chan struct{} // closed when the process has ended
	err    error         // how it ended; to be read after ended

	mu      sync.Mutex
	lines   []string
	next    int           // index of the first line that no call of Wait has looked at
	changed chan struct{} // closed and replaced with each new line
}

// Start runs a role in a new process, with a configuration that JSON can carry.
// The process is killed when the test ends. If the test failed, its log then
// shows what the process printed.
func Start(t Test, role string, config any) *Process {
	t.Helper()
	encoded, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	p := &Process{t: t, ended: make(chan struct{}), changed: make(chan struct{})}
	// Not exec.CommandContext: the cleanup below ends the process.
	p.cmd = exec.Command(os.Args[0])
	p.cmd.Env = append(os.Environ(), roleVariable+"="+role, configVariable+"="+string(encoded))
	p.cmd.Stderr = &p.stderr
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go p.read(stdout)
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // fails only if it has ended
		<-p.ended
		if t.Failed() {
			t.Logf(testrun.Note+"a process with the role %s printed %q, and on standard error:\n%s", role, p.Lines(), &p.stderr)
		}
	})
	return p
}

// read collects the process's lines and waits for its end.
func (p *Process) read(stdout io.Reader) {
	defer close(p.ended)
	for scan := bufio.NewScanner(stdout); scan.Scan(); {
		p.mu.Lock()
		p.lines = append(p.lines, scan.Text())
		close(p.changed)
		p.changed = make(chan struct{})
		p.mu.Unlock()
	}
	if p.err = p.cmd.Wait(); p.err != nil {
		p.err = fmt.Errorf("%w; it printed on standard error:\n%s", p.err, &p.stderr)
	}
}

// Ended returns a channel that is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Err waits until the process has ended. It returns nil if the exit status was
// 0, or an error that contains what the process printed on standard error.
func (p *Process) Err() error {
	<-p.ended
	return p.err
}

// Lines returns the lines that the process has printed so far.
func (p *Process) Lines() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.lines)
}

// Send sends a line to the process. The test fails if the process has ended.
func (p *Process) Send(line string) {
	p.t.Helper()
	if _, err := fmt.Fprintln(p.stdin, line); err != nil {
		p.t.Fatal(err)
	}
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
		line, found, changed := p.search(match)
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

// search looks for a line among those that no search has looked at. If it finds
// none, it returns the channel that the next line closes.
func (p *Process) search(match func(line string) bool) (line string, found bool, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.next < len(p.lines) {
		line := p.lines[p.next]
		p.next++
		if match(line) {
			return line, true, nil
		}
	}
	return "", false, p.changed
}

// Signal sends a signal. A process that has ended ignores it.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.t.Fatal(err)
	}
}

// Kill ends the process with SIGKILL. It returns an error if the process had
// ended by itself.
func (p *Process) Kill() error {
	killed := p.cmd.Process.Kill()
	<-p.ended
	if killed != nil || p.err == nil {
		return fmt.Errorf("the process ended by itself before it was killed: %w", errors.Join(killed, p.err))
	}
	return nil
}

// Terminate sends SIGTERM and waits for the end. It returns an error if the
// process fails or takes longer than a minute.
func (p *Process) Terminate() error {
	p.Signal(syscall.SIGTERM)
	return p.WaitEnd()
}

// WaitEnd waits up to a minute until the process ends with exit status 0.
func (p *Process) WaitEnd() error {
	select {
	case <-p.ended:
		if p.err != nil {
			return fmt.Errorf("the process should end with exit status 0: %w", p.err)
		}
		return nil
	case <-time.After(endBound):
		return fmt.Errorf(testrun.TimeLimit+"the process still runs after %v", endBound)
	}
}
