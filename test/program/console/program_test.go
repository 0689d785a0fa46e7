package console_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A program is yekbar while it serves a console.
type program struct {
	t      *testing.T
	output *bufio.Scanner // both streams
}

// startProgram starts yekbar. At the end of the test, Ctrl-C must end it without an error.
func startProgram(t *testing.T, args ...string) *program {
	t.Helper()
	yekbar := servers.Build(t, "cmd/yekbar")
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	c := exec.CommandContext(ctx, yekbar, args...)
	output, _ := c.StdoutPipe() // it fails only if the stream is set
	c.Stderr, c.Env = c.Stdout, append(os.Environ(), "TMPDIR="+t.TempDir(), "YEKBAR_BY=on-call")
	t.Cleanup(cancel)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	p := &program{t, bufio.NewScanner(output)}
	t.Cleanup(func() {
		_ = c.Process.Signal(os.Interrupt) // if it has ended, Wait says why
		for p.output.Scan() {
			t.Log(p.output.Text())
		}
		if err := c.Wait(); err != nil {
			t.Errorf("after Ctrl-C: %v", err)
		}
	})
	return p
}

// says returns the next match of a pattern in the output.
func (p *program) says(pattern string) string {
	p.t.Helper()
	for p.output.Scan() {
		p.t.Log(p.output.Text())
		if found := regexp.MustCompile(pattern).FindString(p.output.Text()); found != "" {
			return found
		}
	}
	p.t.Fatalf("the output has ended without %q", pattern)
	return ""
}

const linkPattern = `^http://\S+token=\S+$`
