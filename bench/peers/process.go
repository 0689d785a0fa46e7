package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// workerVariable is the environment variable that makes this program a contestant's
// process. Its value is the job as JSON.
const workerVariable = "YEKBAR_PEERS_WORKER"

// A process is a running contestant. It ends when its standard input ends, which
// also happens when the benchmark ends.
type process struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	lines  chan string // its output; closed after the last line
	stderr bytes.Buffer
}

func (s *site) start(c contestant, j job) (*process, error) {
	j.Contestant, _, _ = strings.Cut(c.name, atCommit)
	j.Postgres, j.NATS, j.Queue, j.AckWait = s.via, s.nats, s.name, s.ackWait
	text, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(cmp.Or(c.program, self)), lines: make(chan string, len(j.Marks)+1)}
	p.cmd.Env = append(os.Environ(), workerVariable+"="+string(text))
	p.cmd.Stderr = &p.stderr
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.lines)
		for scan := bufio.NewScanner(out); scan.Scan(); {
			p.lines <- scan.Text()
		}
	}()
	return p, nil
}

// reached waits until the contestant has committed n orders.
func (p *process) reached(ctx context.Context, n int64) error {
	select {
	case line, ok := <-p.lines:
		if !ok {
			return p.ended(errors.New("it ended before all orders were committed"))
		}
		if line != strconv.FormatInt(n, 10) {
			return errors.Join(fmt.Errorf("the contestant printed %q, want %d, the number of committed orders", line, n), p.kill())
		}
		return nil
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("wait for %d committed orders: %w", n, context.Cause(ctx)), p.kill())
	}
}

// ended returns err with the end of the process's error output.
func (p *process) ended(err error) error {
	err = errors.Join(err, p.cmd.Wait())
	printed := p.stderr.Bytes()
	return fmt.Errorf("the contestant's process: %w; it printed:\n%s", err, printed[max(0, len(printed)-4096):])
}

// kill ends the process with SIGKILL.
func (p *process) kill() error {
	if err := p.cmd.Process.Kill(); err != nil {
		return err
	}
	for range p.lines { // until the end of its output
	}
	var killed *exec.ExitError
	if err := p.cmd.Wait(); !errors.As(err, &killed) {
		return fmt.Errorf("kill the contestant: %w", err)
	}
	return nil
}

// stop lets the process shut down and returns its result.
func (p *process) stop() (r result, err error) {
	if err := p.in.Close(); err != nil {
		return r, err
	}
	var last string
	for last = range p.lines {
	}
	if err := json.Unmarshal([]byte(last), &r); err != nil {
		return r, p.ended(err)
	}
	return r, p.cmd.Wait()
}
