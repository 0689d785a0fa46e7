package manual

import (
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A Program runs in a terminal of its own. It is killed at the end of the test.
type Program struct {
	// Output has what the program has printed so far.
	Output

	t       testing.TB
	process *subprocess.Process
}

// Launch starts a program, and doesn't wait for it. To give it a variable, begin the command with env.
func (term *Terminal) Launch(command string) *Program {
	term.t.Helper()
	p := &Program{t: term.t}
	c := term.shell(term.t.Context(), "exec "+command)
	c.Stdout = &p.Output
	c.Stderr = &p.Output

	// Cleanups run in reverse order, so this one runs when the program has ended.
	term.t.Cleanup(func() { term.t.Logf(testrun.Note+"%s printed:\n%s", command, p) })

	p.process = subprocess.Launch(term.t, c)
	p.process.CloseInput() // nobody types
	return p
}

// HasEnded reports whether the program has ended. It doesn't wait.
func (p *Program) HasEnded() bool { return p.process.HasEnded() }

// Stop presses Ctrl-C. The program must end without an error.
func (p *Program) Stop() {
	p.t.Helper()
	if err := p.Signal(syscall.SIGINT); err != nil {
		p.t.Fatalf("after Ctrl-C, the program ended with %v", err)
	}
}

// Signal sends a signal, waits until the program has ended, and returns its error.
// The program must still be running.
func (p *Program) Signal(s syscall.Signal) error {
	p.t.Helper()
	if p.HasEnded() {
		p.t.Fatalf("the program has ended before the signal %q; its error is %v", s, p.process.Err())
	}
	return p.process.Stop(s)
}
