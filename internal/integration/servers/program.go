package servers

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// initBound is how long it may take to initialise data or to build a program.
const initBound = 3 * time.Minute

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

// copyTree copies a data folder with owners and modes.
func copyTree(from, to string) error {
	return finish(exec.Command("cp", "-Rp", from, to), initBound)
}

// taken has the ports that FreePort has returned, each with an open UDP socket. The
// servers use TCP only, so the socket tells other processes that the port is taken.
// The kernel closes it when this process ends.
var taken struct {
	sync.Mutex
	marks []net.PacketConn
}

// FreePort returns a free port, for a server that can't choose one itself. It
// returns each port only once while this process lives, also to other processes.
// The port is below the usual ephemeral range (on Linux from 32768). A client gets
// its own port from that range, so while the server is down, a client that
// reconnects could otherwise occupy the server's port.
func FreePort() (int, error) {
	const low, high = 15000, 32000
	taken.Lock()
	defer taken.Unlock()
	var tried error
	for range 100 {
		n, err := rand.Int(rand.Reader, big.NewInt(high-low))
		if err != nil {
			return 0, err
		}
		port := low + int(n.Int64())
		at := fmt.Sprintf("127.0.0.1:%d", port)
		mark, err := (&net.ListenConfig{}).ListenPacket(context.Background(), "udp4", at)
		if err != nil {
			tried = err
			continue
		}
		if err := tryPort(port); err != nil {
			tried = errors.Join(err, mark.Close())
			continue
		}
		taken.marks = append(taken.marks, mark)
		return port, nil
	}
	return 0, fmt.Errorf("no free port of 127.0.0.1 after 100 tries between %d and %d: %w", low, high, tried)
}

// tryPort returns an error if a TCP server can't have the port. It binds, but doesn't
// listen: a process that another test is starting has a copy of the socket for a
// moment, and a copy that listens would block the port.
func tryPort(port int) error {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(socket)
	err = syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = syscall.Bind(socket, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	}
	return errors.Join(err, syscall.Close(socket))
}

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
