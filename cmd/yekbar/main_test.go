package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// asProgram is an environment variable that makes the test binary run as the
// program. The demo's workers inherit it.
const asProgram = "YEKBAR_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(run(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// long skips a test in make test. make test-servers runs the same demo with real
// servers, in test/program/commands.
func long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test; make test-long PART=program runs it")
	}
}

// callContext ends shortly before go test gives up, so that a call which hangs fails with its
// output. A call has no limit of its own, because its time depends on the machine.
func callContext(t *testing.T) context.Context {
	deadline, hasDeadline := t.Deadline()
	if !hasDeadline {
		return context.Background()
	}

	ctx, cancel := context.WithDeadline(context.Background(), deadline.Add(-10*time.Second))
	t.Cleanup(cancel)
	return ctx
}

// command prepares a call of the program. The call has its own temporary
// directory, which must be empty at the end.
func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(callContext(t), self, args...)
	temp := t.TempDir()
	// Without this GORACE option, the race detector delays the end of each
	// process by a second.
	c.Env = append(os.Environ(), asProgram+"=1", "TMPDIR="+temp, "GORACE="+os.Getenv("GORACE")+" atexit_sleep_ms=0")
	t.Cleanup(func() {
		left, err := filepath.Glob(filepath.Join(temp, "*"))
		if err != nil || len(left) > 0 {
			t.Errorf("left in the temporary directory: %v %v", left, err)
		}
	})
	return c
}

type result struct {
	status         int
	stdout, stderr string
}

// calls limits how many calls run at the same time. Each demo has enough
// processes for all cores; with too many of them, handlers time out.
var calls = make(chan struct{}, runtime.NumCPU()+1)

func call(t *testing.T, stdin io.Reader, args ...string) result {
	t.Helper()
	calls <- struct{}{}
	defer func() { <-calls }()
	c := command(t, args...)
	var stdout, stderr bytes.Buffer
	c.Stdin, c.Stdout, c.Stderr = stdin, &stdout, &stderr
	err := c.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	r := result{c.ProcessState.ExitCode(), stdout.String(), stderr.String()}
	t.Logf("yekbar %s: exit status %d\n%s%s", strings.Join(args, " "), r.status, r.stdout, r.stderr)
	return r
}

func TestWrongFlagsAreExplained(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "none", "file")
	link := filepath.Join(t.TempDir(), "link") // like /dev/stdout, when it is redirected to a file
	if err := os.Symlink("main_test.go", link); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args   string
		status int
		want   []string
	}{
		{"", 2, []string{"expected one of", `"demo"`, `"migrate"`, "yekbar --help"}},
		{"dmeo", 2, []string{"dmeo", "see yekbar --help"}},
		{"demo --order 3", 2, []string{`unknown flag --order, did you mean "--orders"?`, "see yekbar demo --help"}},
		{"demo --orders x", 2, []string{"--orders"}},
		{"demo --orders 5 --input -", 2, []string{"--orders", "--input"}},
		{"demo --orders 0 --workers 0 --kills=-1 --naive both --duplicates 100", 2, []string{"--orders is 0", "--workers is 0: use 1 to 64", "--kills is -1", "exists-check or ack-first"}},
		{"demo --duplicates 101", 2, []string{"use 0 to 100"}},
		{"demo --duplicates NaN", 2, []string{"use 0 to 100"}},
		{"demo --duplicates 0.2", 2, []string{"20% or 0.2%"}},
		{"demo --database shop.db", 2, []string{"sqlite:PATH"}},
		{"demo --database sqlite::memory:", 2, []string{"can't be shared with another process"}},
		{"demo --database redis://ada:s3cr3t@h", 2, []string{`"redis"`, "postgres://USER:PASSWORD@HOST"}},
		{"demo --database mysql://ada:s3cr3t@h", 2, []string{"mysql://USER:PASSWORD@HOST:PORT/DATABASE"}},
		{"demo --database postgres://ada:s3cr3t/x@h/y", 2, []string{"%40"}},
		{"demo --database postgres://ada:s3cr3t@127.0.0.1:1/shop", 4, []string{"PostgreSQL", "127.0.0.1:1", "is the server running"}},
		{"demo --database mysql://ada:s3cr3t@127.0.0.1:1/shop", 4, []string{"MariaDB", "127.0.0.1:1", "is the server running"}},
		{"demo --database sqlite:" + missing, 4, []string{"does its folder exist"}},
		{"demo --broker ftp://ada:s3cr3t@h", 2, []string{"nats://HOST:PORT", "kafka://HOST:PORT"}},
		{"demo --broker nats://ada:s3cr3t@127.0.0.1:1", 4, []string{"127.0.0.1:1", "is nats-server running"}},
		{"demo --broker nats://s3cr3t@127.0.0.1:1", 4, []string{"127.0.0.1:1"}},
		{"demo --input " + missing, 2, []string{"--input", "no such file"}},
		{"demo --input " + t.TempDir(), 2, []string{"--input", "is a directory"}},
		{"demo --totals " + missing, 2, []string{"--totals", "no such file"}},
		{"demo --totals " + link, 2, []string{"--totals", "is a link; name the file itself"}},
		{"migrate", 2, []string{"--database", "YEKBAR_DATABASE"}},
		{"migrate postgres://ada:s3cr3t@h/x", 2, []string{"unexpected argument"}},
		{"migrate --database postgres://ada:s3cr3t@127.0.0.1:1/shop", 4, []string{"127.0.0.1:1"}},
		{"migrate --database sqlite:x.db --schema a", 2, []string{"--prefix"}},
		{"migrate --database postgres:// --prefix a", 2, []string{"--schema"}},
		{"migrate --database postgres:// --schema pg_a", 2, []string{"pg_"}},
		{"migrate --database sqlite:x.db --to 99", 2, []string{"this release knows the versions 0"}},
		{"migrate --database sqlite:x.db --from 1", 2, []string{"--print"}},
		{"demo-worker", 4, []string{"not by hand"}},
		{"demo-broker", 4, []string{"not by hand"}},
		{"demo-stubs", 4, []string{"not by hand"}},
		{"demo --chaos --naive ack-first", 2, []string{"--chaos and --naive"}},
	} {
		t.Run(test.args, func(t *testing.T) {
			r := call(t, nil, strings.Fields(test.args)...)
			if r.status != test.status {
				t.Errorf("exit status %d, want %d", r.status, test.status)
			}
			for _, want := range test.want {
				if !strings.Contains(r.stderr, want) {
					t.Errorf("no %q in %q", want, r.stderr)
				}
			}
			if strings.Contains(r.stdout+r.stderr, "s3cr3t") {
				t.Error("the output contains the password")
			}
			if r.stdout != "" {
				t.Errorf("standard output has %q", r.stdout)
			}
		})
	}
}

func TestHelpIsACommand(t *testing.T) {
	for _, args := range [][]string{{"help"}, {"help", "dead", "replay"}} {
		got, want := call(t, nil, args...), call(t, nil, append(args[1:], "--help")...)
		if got.status != 0 || got.stdout != want.stdout {
			t.Errorf("%v: exit status %d, and not what --help prints", args, got.status)
		}
	}
	if r := call(t, nil, "help", "deda"); r.status != 2 || !strings.Contains(r.stderr, "deda") {
		t.Errorf("exit status %d", r.status)
	}
}

func TestHelpAndVersion(t *testing.T) {
	if r := call(t, nil, "--version"); r.status != 0 || !strings.HasPrefix(r.stdout, "yekbar ") {
		t.Error("no version")
	}
	for _, args := range [][]string{{"--help"}, {"demo", "--help"}, {"migrate", "--help"}} {
		r := call(t, nil, args...)
		if r.status != 0 || strings.Contains(r.stdout, "demo-worker") || strings.Contains(r.stdout, "demo-broker") || strings.Contains(r.stdout, "demo-stubs") {
			t.Errorf("%v", args)
		}
		if len(args) > 1 && (!strings.Contains(r.stdout, "Examples:") || !strings.Contains(r.stdout, "Exit status:")) {
			t.Errorf("%v has no examples or no exit statuses", args)
		}
		if len(args) > 1 && args[0] == "demo" && (!strings.Contains(r.stdout, "--chaos") || !strings.Contains(r.stdout, "yekbar demo --chaos")) {
			t.Error("the demo's help doesn't mention --chaos")
		}
	}
}
