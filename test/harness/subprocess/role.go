package subprocess

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// Start sets these variables for the new process.
const (
	roleVariable   = "YEKBAR_TEST_ROLE"
	configVariable = "YEKBAR_TEST_ROLE_CONFIG" // JSON
)

// Start runs a role in a new process, with a configuration that JSON can carry.
// The process is killed when the test ends. Its output has only standard output.
func Start(t Test, role string, config any) *Process {
	t.Helper()
	encoded, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role, configVariable+"="+string(encoded))

	var stderr bytes.Buffer
	p := start(t, cmd, &stderr)
	t.Cleanup(func() {
		_ = p.Kill() // it may have ended
		if t.Failed() {
			t.Logf(testrun.Note+"a process with the role %s printed %q, and on standard error:\n%s", role, p.Lines(), &stderr)
		}
	})
	return p
}

// Role names a function for Start. Call it at the beginning of TestMain.
//
// In a process that Start started for this role, Role calls run and then ends
// the process: with exit status 1 if run returned an error, which it prints on
// standard error. In every other process Role does nothing.
//
// run gets the configuration that was given to Start, and the lines that the
// test sends. Its context ends on SIGTERM and when the test's process is gone.
func Role[C any](name string, run func(ctx context.Context, config C, lines <-chan string) error) {
	if os.Getenv(roleVariable) != name {
		return
	}
	status := 0
	if err := runRole(run); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status) //nolint:forbidigo // TestMain must not go on in this process
}

func runRole[C any](run func(context.Context, C, <-chan string) error) error {
	var config C
	if err := json.Unmarshal([]byte(os.Getenv(configVariable)), &config); err != nil {
		return fmt.Errorf("read the configuration in %s: %w", configVariable, err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	lines := make(chan string, 1000) // more than any test sends ahead
	go func() {
		defer stop() // standard input ends with the test's process
		for scan := bufio.NewScanner(os.Stdin); scan.Scan(); {
			lines <- scan.Text()
		}
	}()
	return run(ctx, config, lines)
}

// Say prints a line for the test that started this process.
func Say(format string, args ...any) {
	fmt.Fprintf(os.Stdout, format+"\n", args...) //nolint:errcheck // a test that has ended reads nothing
}
