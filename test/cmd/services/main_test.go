package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If this variable is set, the test binary is the program ("program"), or a process
// that starts the program ("parent").
const roleVariable = "YEKBAR_SERVICES_TEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "program":
		os.Exit(realMain(os.Args[1:], os.Stdout, os.Stderr))
	case "parent":
		// It starts the program and waits for it until the test kills this process.
		cmd := exec.Command(os.Args[0], os.Args[1:]...)
		cmd.Env = append(os.Environ(), roleVariable+"=program")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func as(t *testing.T, role string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	for _, kind := range servers.Kinds() {
		if kind != servers.KindNATS {
			// The tests need one real server only. Nothing connects to these.
			cmd.Env = append(cmd.Env, kind.Variable()+"=postgres://nobody@127.0.0.1:1/none")
		}
	}
	cmd.Env = append(cmd.Env, servers.KindNATS.Variable()+"=", servers.FolderVariable+"="+folder(t))
	return cmd
}

// folder returns a folder for the data that the servers' accounts can enter.
func folder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, open := range []string{filepath.Dir(dir), dir} {
		if err := os.Chmod(open, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "services")
}

// status returns the exit status of a program, or -1 if it didn't end by itself.
func status(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}

func TestWrongArguments(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args []string
		want string
	}{
		{nil, "the subcommand is missing"},
		{[]string{"start"}, `no subcommand "start"`},
		{[]string{"run", "ls"}, "write -- before the command"},
		{[]string{"run", "--"}, "the command after -- is missing"},
		{[]string{"run", "--verbose"}, "write -- before the command"},
		{[]string{"run", "--only"}, "needs the names of servers"},
		{[]string{"run", "--only", "PostgreSQL,Oracle"}, `no server "Oracle"`},
		{[]string{"run", "--only", "nats", "ls"}, "write -- before the command"},
		{[]string{"test", "-short", "./worker"}, "name the packages before the flags"},
		{[]string{"install", "postgres"}, "takes no arguments"},
	} {
		var stdout, stderr bytes.Buffer
		if code := realMain(test.args, &stdout, &stderr); code != exitUsage || !strings.Contains(stderr.String(), test.want) {
			t.Errorf("services %q returned status %d and printed %q, want %d and %q", test.args, code, stderr.String(), exitUsage, test.want)
		}
	}
}

func TestHelp(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"help"}, {"--help"}, {"run", "--help"}, {"install", "-h"}} {
		var stdout, stderr bytes.Buffer
		if code := realMain(args, &stdout, &stderr); code != 0 || stdout.String() != usage || stderr.Len() > 0 {
			t.Errorf("services %q returned status %d and printed %q and, on standard error, %q; want 0 and the usage only", args, code, stdout.String(), stderr.String())
		}
	}
}

func TestRunStartsOnlyWhatIsNamed(t *testing.T) {
	t.Parallel()
	cmd := as(t, "program", "run", "--only", "nats", "--", "sh", "-c", "echo $YEKBAR_TEST_NATS")
	cmd.Env = append(cmd.Env, servers.KindRedis.Variable()+"=", servers.RequireVariable+"=1")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil || !strings.HasPrefix(string(out), "nats://127.0.0.1:") {
		t.Errorf("the command printed %q and ended with %v, want the URL of NATS", out, err)
	}
}

func TestRunGivesTheCommandURLsAndItsStatusBack(t *testing.T) {
	t.Parallel()
	cmd := as(t, "program", "run", "--", "sh", "-c", "echo $YEKBAR_TEST_NATS $YEKBAR_TEST_POSTGRES; exit 7")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if status(err) != 7 {
		t.Fatalf("the status is %v, want 7", err)
	}
	words := strings.Fields(string(out))
	if len(words) != 2 || !strings.HasPrefix(words[0], "nats://127.0.0.1:") || words[1] != "postgres://nobody@127.0.0.1:1/none" {
		t.Errorf("the command's environment has the URLs %q, want a new one for NATS and the given one for PostgreSQL", out)
	}
}

func TestACommandThatIsNotThere(t *testing.T) {
	t.Parallel()
	out, err := as(t, "program", "run", "--", "no-such-command-anywhere").CombinedOutput()
	if status(err) != 127 || !strings.Contains(string(out), "no-such-command-anywhere") {
		t.Errorf("with a missing command, services ended with %v and printed %q; want status 127 and the command's name", err, out)
	}
}

// readPIDs waits for the three process IDs that longCommand's command writes.
func readPIDs(t *testing.T, path string) []int {
	t.Helper()
	deadline := time.After(60 * time.Second)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		b, err := os.ReadFile(path)
		if words := strings.Fields(string(b)); err == nil && len(words) == 3 && strings.HasSuffix(string(b), "\n") {
			var pids []int
			for _, w := range words {
				pid, err := strconv.Atoi(w)
				if err != nil {
					t.Fatal(err)
				}
				pids = append(pids, pid)
			}
			return pids
		}
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal("the command did not start within 60 s")
		}
	}
}

// longCommand returns the arguments of a command that runs until a signal ends it
// and has a child process. It writes three process IDs to the file: the program's,
// its own and its child's.
func longCommand(t *testing.T) (args []string, file string) {
	file = filepath.Join(t.TempDir(), "pids")
	return []string{"run", "--", "sh", "-c", "sleep 600 & echo $PPID $$ $! > " + file + "; wait"}, file
}

func TestASignalEndsTheCommandAndTheServers(t *testing.T) {
	t.Parallel()
	args, file := longCommand(t)
	cmd := as(t, "program", args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pids := readPIDs(t, file)
	family := familyOf(t, pids)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	err := cmd.Wait()
	if status(err) != 128+int(syscall.SIGTERM) {
		t.Errorf("the status is %v, want %d", err, 128+int(syscall.SIGTERM))
	}
	servers.UntilGone(t, family...)
}

func TestADeadParentEndsTheCommandAndTheServers(t *testing.T) {
	t.Parallel()
	args, file := longCommand(t)
	cmd := as(t, "parent", args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pids := readPIDs(t, file)
	family := familyOf(t, pids)
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("the killed parent process ended with status 0")
	}
	servers.UntilGone(t, family...)
}

// familyOf returns the processes of longCommand, and all that the program has
// started: the command and the server.
func familyOf(t *testing.T, pids []int) []int {
	t.Helper()
	below, err := servers.Descendants(pids[0])
	if err != nil {
		t.Fatal(err)
	}
	if len(below) < 3 {
		t.Errorf("the program has the descendants %v, want at least a server, the command and its child", below)
	}
	return append(below, pids...)
}
