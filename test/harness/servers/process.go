package servers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// A process is a child process.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended and Wait has returned
	err  error         // how it ended; to be read after done
}

// spawn starts cmd. The kernel ends the process when this one dies (on Linux). It
// does so when the *thread* ends that started the process (prctl(2)), so a
// goroutine keeps that thread until the process has ended.
func spawn(cmd *exec.Cmd, parentDeath syscall.Signal) (*process, error) {
	cmd.SysProcAttr = sysProcAttr(cmd.SysProcAttr, parentDeath)
	p := &process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.done)
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// signal sends a signal to the process, but not to its children. A process that has ended
// is no error.
func (p *process) signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to process %d: %w", s, p.pid(), err)
	}
	return nil
}

// wait reports whether the process ends within d.
func (p *process) wait(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-p.done:
		return true
	case <-timer.C:
		return false
	}
}

// A stopStep is a signal that asks a server to end, and how long the server may take.
type stopStep struct {
	signal syscall.Signal
	grace  time.Duration
}

// stop tries one step after the other until the process has ended. After the last
// it kills it.
func (p *process) stop(steps []stopStep) error {
	for _, step := range steps {
		if !p.alive() {
			return nil
		}
		if err := p.signal(step.signal); err != nil {
			return err
		}
		if p.wait(step.grace) {
			return nil
		}
	}
	return p.kill()
}

// kill ends the process and all its descendants with SIGKILL. It stops the process
// first, so that the list of descendants doesn't change meanwhile.
func (p *process) kill() error {
	family, err := p.family()
	if err != nil {
		return err
	}
	var problems []error
	for _, pid := range family {
		problems = append(problems, killPID(pid, syscall.SIGKILL))
	}
	problems = append(problems, p.signal(syscall.SIGKILL))
	if !p.wait(killBound) {
		problems = append(problems, fmt.Errorf("process %d still runs %v after SIGKILL", p.pid(), killBound))
	}
	problems = append(problems, waitGone(family, killBound))
	return errors.Join(problems...)
}

const killBound = 10 * time.Second

// family stops the process and returns its descendants.
func (p *process) family() ([]int, error) {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return nil, err
	}
	return Descendants(p.pid())
}

// killPID sends a signal to a process that may have ended.
func killPID(pid int, s syscall.Signal) error {
	if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("send %v to process %d: %w", s, pid, err)
	}
	return nil
}

// waitGone waits until none of the processes runs. They are not children of this
// process, so it has to poll.
func waitGone(pids []int, bound time.Duration) error {
	return await.Poll(context.Background(), bound, func(context.Context) error {
		for _, pid := range pids {
			if Running(pid) {
				return fmt.Errorf("process %d still runs", pid)
			}
		}
		return nil
	})
}

// tail returns the end of a log file, for an error text.
func tail(path string) string {
	const most = 6000
	f, err := os.Open(path)
	if err != nil {
		return "(no log: " + err.Error() + ")"
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > most {
		if _, err := f.Seek(-most, io.SeekEnd); err != nil {
			return "(log: " + err.Error() + ")"
		}
	}
	b, err := io.ReadAll(f)
	if err != nil {
		return "(log: " + err.Error() + ")"
	}
	b = bytes.TrimSpace(b)
	if len(b) == 0 {
		return "(the log is empty)"
	}
	lines := strings.Split(string(b), "\n")
	if len(lines) > 40 {
		lines = lines[len(lines)-40:]
	}
	return strings.Join(lines, "\n")
}
