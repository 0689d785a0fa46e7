package manual

import (
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// A Program runs in a terminal of its own. It is killed at the end of the test.
type Program struct {
	// Output has what the program has printed so far.
	Output

	t     testing.TB
	group int
	ended chan struct{}
	err   error // may be read when the program has ended
}

// Launch starts a program, and doesn't wait for it. To give it a variable, begin the command with env.
func (term *Terminal) Launch(command string) *Program {
	term.t.Helper()
	p := &Program{t: term.t, ended: make(chan struct{})}
	c := term.shell(term.t.Context(), "exec "+command)
	c.Stdout = &p.Output
	c.Stderr = &p.Output
	if err := c.Start(); err != nil {
		term.t.Fatal(err)
	}

	p.group = c.Process.Pid
	go func() {
		p.err = c.Wait()
		close(p.ended)
	}()
	term.t.Cleanup(func() {
		<-p.ended
		term.t.Logf(testrun.Note+"%s printed:\n%s", command, p)
	})
	return p
}

// Stop presses Ctrl-C. The program must end without an error.
func (p *Program) Stop() {
	p.t.Helper()
	if err := p.Signal(syscall.SIGINT); err != nil {
		p.t.Fatalf("after Ctrl-C, the program ended with %v", err)
	}
}

// Signal sends a signal, waits until the program has ended, and returns its error.
func (p *Program) Signal(s syscall.Signal) error {
	p.t.Helper()
	if err := syscall.Kill(-p.group, s); err != nil {
		p.t.Fatalf("send the signal %q: %v", s, err)
	}

	select {
	case <-p.ended:
	case <-time.After(2 * time.Minute):
		p.t.Fatalf(testrun.TimeLimit+"the program still runs after the signal %q", s)
	}
	return p.err
}
