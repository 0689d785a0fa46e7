package released

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/databases/released/billing"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// current stands for the package billing of this tree. Its program is the test binary.
const current = ""

// The test binary is that program if its variable is set.
func init() {
	if os.Getenv(billing.Variable) != "" {
		os.Exit(billing.Main())
	}
}

// A process runs the package billing.
type process struct {
	*subprocess.Process
	firm   *firm
	config billing.Config
}

// launch starts a program with the firm's present configuration.
func (f *firm) launch(program string) *process {
	f.Helper()
	p := &process{firm: f, config: f.config}
	p.config.Driver, p.config.DSN = f.driver.SQL, f.dsn
	config, err := json.Marshal(p.config)
	must.Succeed(f, err)

	cmd := exec.CommandContext(f.Context(), cmp.Or(program, os.Args[0]))
	cmd.Env = append(os.Environ(), billing.Variable+"="+string(config))
	p.Process = subprocess.Launch(f, cmd)
	return p
}

// until sends orders until done returns true. The process must keep running.
func (p *process) until(what string, done func() bool) {
	p.firm.Helper()
	await.Success(p.firm.T, func() error {
		if p.HasEnded() {
			p.firm.Fatalf("process %d has ended, want it to %s", p.PID(), what)
		}
		if done() {
			return nil
		}
		p.firm.trickle()
		return fmt.Errorf("process %d does not %s", p.PID(), what)
	})
}

// books sends orders until the process has booked one more.
func (p *process) books() *process {
	p.firm.Helper()
	count := fmt.Sprintf("SELECT COUNT(*) FROM booked WHERE pid = %d", p.PID())
	before := p.firm.number(count)
	p.until("book an order", func() bool { return p.firm.number(count) > before })
	return p
}

// works sends orders until the process has booked one more, and has charged one more.
func (p *process) works() *process {
	p.firm.Helper()
	before := p.firm.provider.count("pid", p.PID())
	p.books().until("charge an order", func() bool { return p.firm.provider.count("pid", p.PID()) > before })
	return p
}

func (p *process) logs(text string) *process {
	p.firm.Helper()
	p.until(fmt.Sprintf("log %q", text), func() bool { return strings.Contains(p.Output(), text) })
	return p
}

func (p *process) wait() error {
	p.firm.Helper()
	await.True(p.firm.T, 2*time.Minute, "the process ends", p.HasEnded)
	return p.Err()
}

// fails waits until the process ends with an error, and has logged the text.
func (p *process) fails(text string) {
	p.firm.Helper()
	if err := p.wait(); err == nil || !strings.Contains(p.Output(), text) {
		p.firm.Fatalf("process %d ended with error %v, want one with %q", p.PID(), err, text)
	}
}

var complaint = regexp.MustCompile(`(?m)^\S+ \S+ (WARN|ERROR) .*`)

// stop shuts the process down. Each warning and error in its log must have one of the texts.
func (p *process) stop(expected ...string) {
	p.firm.Helper()
	p.CloseInput()
	must.Succeed(p.firm, p.wait())
	for _, line := range complaint.FindAllString(p.Output(), -1) {
		if !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(line, text) }) {
			p.firm.Errorf("process %d has logged: %s", p.PID(), line)
		}
	}
}
