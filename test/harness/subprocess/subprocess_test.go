package subprocess_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

type echoConfig struct{ Prefix string }

func TestMain(m *testing.M) {
	subprocess.Role("echo", func(ctx context.Context, c echoConfig, lines <-chan string) error {
		subprocess.Say("running")
		for {
			select {
			case line := <-lines:
				if line == "fail" {
					return errors.New("told to fail")
				}
				subprocess.Say("%s%s", c.Prefix, line)
			case <-ctx.Done():
				return nil
			}
		}
	})
	os.Exit(m.Run())
}

const longest = 30 * time.Second

func start(t *testing.T) *subprocess.Process {
	t.Helper()
	p := subprocess.Start(t, "echo", echoConfig{"heard "})
	if _, err := p.WaitLine(longest, "running"); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestLinesGoBothWays(t *testing.T) {
	t.Parallel()
	p := start(t)
	p.Send("one")
	p.Send("two")
	if line, err := p.WaitPrefix(longest, "heard t"); line != "heard two" || err != nil {
		t.Errorf("%q, %v", line, err)
	}
	if line, err := p.WaitLine(10*time.Millisecond, "heard one"); err == nil {
		t.Errorf("a line that was passed over came again: %q", line)
	}
	if got := strings.Join(p.Lines(), ", "); got != "running, heard one, heard two" {
		t.Error(got)
	}
	if err := p.Terminate(); err != nil {
		t.Error(err)
	}
}

func TestKill(t *testing.T) {
	t.Parallel()
	p := start(t)
	if err := p.Kill(); err != nil {
		t.Error(err)
	}
	if err := p.Err(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("a killed process ended with: %v", err)
	}
	p.Signal(syscall.SIGCONT)
	if err := p.Kill(); err == nil {
		t.Error("a process that had ended was killed")
	}
}

func TestAFailedProcessSaysWhy(t *testing.T) {
	t.Parallel()
	p := start(t)
	p.Send("fail")
	_, err := p.WaitLine(longest, "never printed")
	for _, err := range []error{err, p.WaitEnd(), p.Terminate(), p.Err()} {
		if err == nil || !strings.Contains(err.Error(), "told to fail") {
			t.Errorf("want the reason, got: %v", err)
		}
	}
}
