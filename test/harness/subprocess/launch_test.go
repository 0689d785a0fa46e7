package subprocess_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

func TestOutputHasBothStreamsInOrder(t *testing.T) {
	t.Parallel()
	p := subprocess.Launch(t, shell("echo one; echo two >&2; printf three; exit 3"))

	if _, err := p.WaitLine(longest, "three"); err != nil {
		t.Errorf("the last line has no newline, and was not found: %v", err)
	}
	if status := p.ExitCode(); status != 3 {
		t.Errorf("the exit status is %d, want 3", status)
	}
	if got := p.Output(); got != "one\ntwo\nthree" {
		t.Errorf("the output is %q", got)
	}
}

func TestALineMayComeInParts(t *testing.T) {
	t.Parallel()
	p := subprocess.Launch(t, shell(`printf 'hello, '; read name; echo "$name"`))
	await.True(t, longest, "the first part", func() bool { return p.Output() == "hello, " })

	p.Send("Ada")
	must.Succeed(t, p.WaitEnd())
	if got := p.Lines(); !slices.Equal(got, []string{"hello, Ada"}) {
		t.Errorf("the lines are %q", got)
	}
}

func TestACommandKeepsItsOwnWriter(t *testing.T) {
	t.Parallel()
	var stdout strings.Builder
	cmd := shell("echo result; echo progress >&2")
	cmd.Stdout = &stdout

	p := subprocess.Launch(t, cmd)
	must.Succeed(t, p.WaitEnd())
	if stdout.String() != "result\n" || p.Output() != "progress\n" {
		t.Errorf("the writer has %q, and the output is %q", &stdout, p.Output())
	}
}

func TestCloseInput(t *testing.T) {
	t.Parallel()
	p := subprocess.Launch(t, exec.Command("cat"))
	p.Send("running")
	must.Get(p.WaitLine(longest, "running"))
	if p.HasEnded() {
		t.Error("cat has ended before its input")
	}

	p.CloseInput()
	must.Succeed(t, p.WaitEnd())
	if !p.HasEnded() {
		t.Error("cat has not ended")
	}
}

func TestStopReturnsHowTheProcessEnded(t *testing.T) {
	t.Parallel()
	if err := start(t).Stop(syscall.SIGTERM); err != nil {
		t.Errorf("a process that handles the signal ended with %v", err)
	}

	cat := subprocess.Launch(t, exec.Command("cat"))
	for range 2 { // the second time, it has ended already
		if err := cat.Stop(syscall.SIGTERM); err == nil || cat.ExitCode() != -1 {
			t.Errorf("cat ended with %v, want the signal", err)
		}
	}
}

// launchFamily starts a shell in a process group, and returns the ID of the shell's child.
// The child doesn't hold the output open, so the shell's end doesn't wait for it.
func launchFamily(t *testing.T) (p *subprocess.Process, child int) {
	cmd := shell("sleep 300 >/dev/null 2>&1 & echo $!; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p = subprocess.Launch(t, cmd)
	return p, must.Get(strconv.Atoi(must.Get(p.WaitPrefix(longest, ""))))
}

func TestASignalReachesTheWholeGroup(t *testing.T) {
	t.Parallel()
	p, child := launchFamily(t)
	if err := p.Stop(syscall.SIGTERM); err == nil {
		t.Error("the shell has ignored the signal")
	}
	servers.UntilGone(t, child)
}

func TestAGroupEndsWithItsTest(t *testing.T) {
	t.Parallel()
	var p *subprocess.Process
	var child int
	if !t.Run("launch", func(t *testing.T) { p, child = launchFamily(t) }) {
		return
	}

	if !p.HasEnded() {
		t.Error("the shell has outlived its test")
	}
	servers.UntilGone(t, child)
}

// A failedTest says that it has failed, and keeps its log.
type failedTest struct {
	*testing.T
	log *strings.Builder
}

func (failedTest) Failed() bool { return true }

func (f failedTest) Logf(format string, args ...any) { fmt.Fprintf(f.log, format, args...) }

func TestAFailedTestShowsBothEndsOfALongOutput(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	t.Run("launch", func(t *testing.T) {
		must.Succeed(t, subprocess.Launch(failedTest{t, &log}, exec.Command("seq", "100000")).WaitEnd())
	})

	got := log.String()
	if !strings.HasPrefix(got, testrun.Note) {
		t.Error("the entry is no note, so it would forbid a second try")
	}
	if !strings.Contains(got, "\n1\n2\n") || !strings.HasSuffix(got, "\n100000\n") || len(got) > 30_000 {
		t.Errorf("the log has %d bytes, want only the first and the last lines", len(got))
	}
}
