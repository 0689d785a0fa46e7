package subprocess

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// These say how long a process may take to end.
const (
	endBound  = time.Minute     // in Terminate and WaitEnd
	stopBound = 2 * time.Minute // in Stop
)

// Test is the part of testing.TB that this package needs. The soak is no test, and has its own.
type Test interface {
	Helper()
	Cleanup(func())
	Fatal(...any)
	Failed() bool
	Logf(string, ...any)
}

// A Process is a program or a role that a test has started.
type Process struct {
	t      Test
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	output output
	ended  chan struct{} // closed when the process has ended
	err    error         // how it ended; to be read after ended
}

// Launch starts a command, and doesn't wait for it. The process is killed when the test ends.
//
// The output of the process has both standard output and standard error. A stream for which cmd
// has a writer of its own is left out. Standard input is a pipe, so cmd.Stdin must be nil.
//
// If the test stops the process in a cleanup, don't make cmd with the test's context. That context
// ends before the cleanups run, and kills the process.
func Launch(t Test, cmd *exec.Cmd) *Process {
	t.Helper()
	p := start(t, cmd, nil)
	t.Cleanup(func() {
		_ = p.Kill() // it may have ended
		if t.Failed() && p.Output() != "" {
			t.Logf(testrun.Note+"process %d (%s) printed:\n%s", p.PID(), cmd, shortened(p.Output()))
		}
	})
	return p
}

// shortened cuts the middle out of a long output. A program that fails in a loop would flood the log.
func shortened(text string) string {
	const kept = 10_000 // bytes at each end
	if len(text) <= 2*kept {
		return text
	}
	return fmt.Sprintf("%s\n[%d bytes are left out]\n%s", text[:kept], len(text)-2*kept, text[len(text)-kept:])
}

// start starts cmd. If stderr is not nil, it gets standard error, and its text becomes a part
// of the process's error.
func start(t Test, cmd *exec.Cmd, stderr *bytes.Buffer) *Process {
	t.Helper()
	p := &Process{t: t, cmd: cmd, ended: make(chan struct{})}
	p.output.changed = make(chan struct{})

	if stderr != nil {
		cmd.Stderr = stderr
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &p.output
	}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.output
	}

	var err error
	if p.stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() {
		defer close(p.ended)
		p.err = cmd.Wait()
		p.output.finish()
		if p.err != nil && stderr != nil {
			p.err = fmt.Errorf("%w; it printed on standard error:\n%s", p.err, stderr)
		}
	}()
	return p
}

// PID returns the ID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended returns a channel that is closed when the process has ended, and all its output is read.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// HasEnded reports whether the process has ended. It doesn't wait.
func (p *Process) HasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Err waits until the process has ended. It returns nil if the exit status was 0.
// The error of a role contains what the role printed on standard error.
func (p *Process) Err() error {
	<-p.ended
	return p.err
}

// ExitCode waits until the process has ended. It returns the exit status, or -1 if a signal
// has killed the process.
func (p *Process) ExitCode() int {
	<-p.ended
	return p.cmd.ProcessState.ExitCode()
}

// Send sends a line to the process. The test fails if the process has ended.
func (p *Process) Send(line string) {
	p.t.Helper()
	if _, err := fmt.Fprintln(p.stdin, line); err != nil {
		p.t.Fatal(err)
	}
}

// CloseInput closes the standard input of the process. Some programs end then.
func (p *Process) CloseInput() {
	p.stdin.Close()
}

// Signal sends a signal. A process that has ended ignores it.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.t.Fatal(err)
	}
}

// signal returns os.ErrProcessDone if the process has ended.
func (p *Process) signal(s syscall.Signal) error {
	hasGroup := p.cmd.SysProcAttr != nil && p.cmd.SysProcAttr.Setpgid
	if !hasGroup {
		return p.cmd.Process.Signal(s)
	}

	// After the end, the group's ID may belong to a stranger.
	if p.HasEnded() {
		return os.ErrProcessDone
	}
	err := syscall.Kill(-p.PID(), s)
	if errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}

// Stop sends a signal, waits for the end, and returns the result of Err. If the process
// takes longer than two minutes, Stop ends the test. So a caller that accepts any exit
// status may ignore the result.
func (p *Process) Stop(s syscall.Signal) error {
	p.t.Helper()
	p.Signal(s)

	select {
	case <-p.ended:
	case <-time.After(stopBound):
		p.t.Fatal(fmt.Sprintf(testrun.TimeLimit+"process %d still runs %v after the signal %q", p.PID(), stopBound, s))
	}
	return p.Err()
}

// Kill ends the process with SIGKILL. It returns an error if the process had
// ended by itself.
func (p *Process) Kill() error {
	killed := p.signal(syscall.SIGKILL)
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
