package console_test

import (
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A program is yekbar while it serves a console.
type program struct {
	t       *testing.T
	process *subprocess.Process
}

// startProgram starts yekbar. At the end of the test, Ctrl-C must end it without an error.
func startProgram(t *testing.T, args ...string) *program {
	t.Helper()
	c := exec.Command(servers.Build(t, "cmd/yekbar"), args...)
	c.Env = append(os.Environ(), "TMPDIR="+t.TempDir(), "YEKBAR_BY=on-call")

	process := subprocess.Launch(t, c)
	t.Cleanup(func() {
		if err := process.Stop(syscall.SIGINT); err != nil {
			t.Errorf("after Ctrl-C: %v", err)
		}
	})
	return &program{t, process}
}

// says returns the next match of a pattern in the output.
func (p *program) says(pattern string) string {
	p.t.Helper()
	wanted := regexp.MustCompile(pattern)
	line, err := p.process.Wait(5*time.Minute, "a match of "+pattern, wanted.MatchString)
	must.Succeed(p.t, err)
	return wanted.FindString(line)
}

const linkPattern = `^http://\S+token=\S+$`
