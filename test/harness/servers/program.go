package servers

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/freeport"
)

const (
	// initBound is how long it may take to initialise data.
	initBound = 3 * time.Minute
	// buildBound is how long it may take to download and compile a server. With empty caches
	// on a busy machine, NATS alone can take several minutes.
	buildBound = 30 * time.Minute
)

// find looks for a program in PATH and then in the folders. These may be patterns,
// of which the last match counts.
func find(name string, folders ...string) (string, bool) {
	if path, err := exec.LookPath(name); err == nil {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			return target, true
		}
	}
	for _, folder := range folders {
		matches, err := filepath.Glob(filepath.Join(folder, name))
		if err != nil {
			continue // a malformed pattern finds nothing
		}
		for i := len(matches) - 1; i >= 0; i-- {
			if info, err := os.Stat(matches[i]); err == nil && info.Mode()&0o111 != 0 {
				return matches[i], true
			}
		}
	}
	return "", false
}

// programKey returns a key that changes when the program changes.
func programKey(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s %d %d", path, info.Size(), info.ModTime().UnixNano()), nil
}

// finish runs a command to its end. If it fails, the error has its output.
func finish(cmd *exec.Cmd, bound time.Duration) error {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = time.Second
	p, err := spawn(cmd, killSignal)
	if err != nil {
		return err
	}
	if !p.wait(bound) {
		return errors.Join(fmt.Errorf("%s did not end within %v; it printed:\n%s", cmd.Path, bound, out.Bytes()), p.kill())
	}
	if p.err != nil {
		return fmt.Errorf("%s: %w; it printed:\n%s", cmd.Path, p.err, out.Bytes())
	}
	return nil
}

// runBuild runs a tool that downloads or compiles, and returns its output. command must give its
// context to exec.CommandContext.
func runBuild(ctx context.Context, bound time.Duration, command func(context.Context) *exec.Cmd) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	cmd := command(limited)
	cmd.WaitDelay = time.Second // the tool's own children may keep its output open

	out, err := cmd.CombinedOutput()
	what := filepath.Base(cmd.Path) + " " + strings.Join(cmd.Args[1:], " ")
	switch {
	case err == nil:
		return out, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%s was stopped: %w", what, ctx.Err())
	case limited.Err() != nil:
		return nil, fmt.Errorf("%s did not end within %v; try again, because its cache keeps the finished parts. It printed:\n%s", what, bound, out)
	}
	return nil, fmt.Errorf("%s: %w; it printed:\n%s", what, err, out)
}

// copyTree copies a data folder with owners and modes.
func copyTree(from, to string) error {
	return finish(exec.Command("cp", "-Rp", from, to), initBound)
}

// FreePort returns a free port of 127.0.0.1, for a server that can't choose one itself. No
// other test gets it while this process lives.
func FreePort() (int, error) { return freeport.Take("127.0.0.1") }

// secret returns a random password.
func secret() string { return strings.ToLower(rand.Text()) }

// checkMajor returns missing, with the reason, if the program is older than oldest. major
// finds the major version in the output of --version.
func checkMajor(program string, major *regexp.Regexp, oldest int, missing *MissingError) error {
	out, err := exec.Command(program, "--version").Output()
	if err != nil {
		return fmt.Errorf("%s --version: %w", program, err)
	}
	m := major.FindSubmatch(out)
	if m == nil {
		return fmt.Errorf("%s --version printed %q, want a version", program, out)
	}
	if version, err := strconv.Atoi(string(m[1])); err != nil || version < oldest {
		missing.What = fmt.Sprintf("%s is version %s, %d or later is needed", program, m[1], oldest)
		return missing
	}
	return nil
}
