package released

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/databases/released/billing"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// current stands for the package billing of this tree. Its program is the test binary.
const current = ""

// This is not in TestMain, whose file is copied into earlier releases.
func init() {
	if os.Getenv(billing.Variable) != "" {
		os.Exit(billing.Main())
	}
}

// A process runs the package billing.
type process struct {
	*os.Process
	firm    *firm
	config  billing.Config
	input   io.Closer
	logFile string
	end     *job
}

// launch starts a program with the firm's present configuration.
func (f *firm) launch(program string) *process {
	f.Helper()
	p := &process{firm: f, config: f.config}
	p.config.Driver, p.config.DSN = f.driver.SQL, f.dsn
	config, err := json.Marshal(p.config)
	must.Succeed(f, err)
	log, err := os.CreateTemp(f.TempDir(), "log")
	must.Succeed(f, err)
	defer log.Close()
	cmd := exec.CommandContext(f.Context(), cmp.Or(program, os.Args[0]))
	cmd.Env, cmd.Stderr = append(os.Environ(), billing.Variable+"="+string(config)), log
	p.input, err = cmd.StdinPipe()
	must.Succeed(f, err)
	must.Succeed(f, cmd.Start())
	p.Process, p.logFile = cmd.Process, log.Name()
	p.end = f.start(func(context.Context) error { return cmd.Wait() })
	f.Cleanup(func() {
		if f.Failed() {
			f.Logf(testrun.Note+"the log of process %d (%s):\n%.5000s", p.Pid, cmp.Or(program, "this tree"), p.log())
		}
	})
	return p
}

func (p *process) log() string { return read(p.firm.T, p.logFile) }

// until sends orders until done returns true. The process must keep running.
func (p *process) until(what string, done func() bool) {
	p.firm.Helper()
	await.Success(p.firm.T, func() error {
		if p.end.ended() {
			p.firm.Fatalf("process %d has ended, want it to %s", p.Pid, what)
		}
		if done() {
			return nil
		}
		p.firm.trickle()
		return fmt.Errorf("process %d does not %s", p.Pid, what)
	})
}

// books sends orders until the process has booked one more.
func (p *process) books() *process {
	p.firm.Helper()
	count := fmt.Sprintf("SELECT COUNT(*) FROM booked WHERE pid = %d", p.Pid)
	before := p.firm.number(count)
	p.until("book an order", func() bool { return p.firm.number(count) > before })
	return p
}

// works sends orders until the process has booked one more, and has charged one more.
func (p *process) works() *process {
	p.firm.Helper()
	before := p.firm.provider.count("pid", p.Pid)
	p.books().until("charge an order", func() bool { return p.firm.provider.count("pid", p.Pid) > before })
	return p
}

func (p *process) logs(text string) *process {
	p.firm.Helper()
	p.until(fmt.Sprintf("log %q", text), func() bool { return strings.Contains(p.log(), text) })
	return p
}

func (p *process) wait() error {
	p.firm.Helper()
	await.Success(p.firm.T, func() error {
		if !p.end.ended() {
			return errors.New("the process still runs")
		}
		return nil
	})
	return p.end.err
}

// fails waits until the process ends with an error, and has logged the text.
func (p *process) fails(text string) {
	p.firm.Helper()
	if err := p.wait(); err == nil || !strings.Contains(p.log(), text) {
		p.firm.Fatalf("process %d ended with error %v, want one with %q", p.Pid, err, text)
	}
}

var complaint = regexp.MustCompile(`(?m)^\S+ \S+ (WARN|ERROR) .*`)

// stop shuts the process down. Each warning and error in its log must have one of the texts.
func (p *process) stop(expected ...string) {
	p.firm.Helper()
	p.input.Close()
	must.Succeed(p.firm, p.wait())
	for _, line := range complaint.FindAllString(p.log(), -1) {
		if !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(line, text) }) {
			p.firm.Errorf("process %d has logged: %s", p.Pid, line)
		}
	}
}
