package island

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// insideVariable is set for the processes of an island.
const insideVariable = "YEKBAR_TEST_ISLAND"

// Check returns an error that says why this process can't make an island, or nil.
func Check(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errors.New("a private network needs root; run the test as root")
	}
	if missing := servers.MissingNetworkTools(); len(missing) > 0 {
		return missing[0]
	}

	out, err := isolated(ctx, "nft", firewall).CombinedOutput()
	if err != nil {
		return fmt.Errorf("can't make a private network with a firewall; that needs the rights CAP_SYS_ADMIN and CAP_NET_ADMIN "+
			"(in Docker: --privileged), and a kernel with nftables: %w\n%s", err, out)
	}
	return nil
}

// Run runs the test t again on a new island, with these flags. It returns an error if the test
// fails there.
func Run(t testing.TB, output io.Writer, flags ...string) error {
	only := "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := isolated(t.Context(), os.Args[0], append([]string{only, "-test.v"}, flags...)...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), pointsOutside), insideVariable+"=1", "AWS_EC2_METADATA_DISABLED=true")
	cmd.Stdout = output
	cmd.Stderr = output

	// The kernel kills the island when the thread ends that has started it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// pointsOutside reports whether an environment variable is about a proxy or a cloud account.
func pointsOutside(variable string) bool {
	name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
	return strings.HasSuffix(name, "_PROXY") || strings.HasPrefix(name, "AWS_")
}

// isolated returns a command that runs in new namespaces.
func isolated(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC,
		Unshareflags: syscall.CLONE_NEWNS, // in this field, Go also makes all mounts private
		Setpgid:      true,                // Ctrl-C ends the parent, which ends the island
		Pdeathsig:    syscall.SIGKILL,
	}
	return cmd
}

// Inside reports whether Run has started this process.
func Inside() bool { return os.Getenv(insideVariable) != "" && os.Getpid() == 1 }

// Enter sets the island up, and returns its network. Call it once, before starting a server.
func Enter(t testing.TB) *Network {
	t.Helper()
	n := &Network{t: t, names: map[string]Address{}}

	// The following steps must never reach the machine itself. In a new network, even loopback is down.
	interfaces, err := net.Interfaces()
	n.check(err)
	inUse := slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 })
	if inUse || !Inside() {
		t.Fatal("island: Enter needs a process that Run has started")
	}

	n.mount("proc", "/proc", "proc", 0)
	n.mount("tmpfs", memory, "tmpfs", 0)
	n.check(servers.KeepDataInMemory())

	n.replaceFile("/etc/resolv.conf", "nameserver 127.0.0.1\n")
	n.replaceFile("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")
	n.hostsFile = n.replaceFile("/etc/hosts", "")
	n.writeNames()

	n.command("ip", "link", "set", "lo", "up")
	n.command("nft", firewall)
	return n
}

// memory is the folder for the island's own files.
const memory = "/dev/shm"

// replaceFile hides a file of the machine behind one of the island, whose path it returns.
func (n *Network) replaceFile(path, text string) string {
	own := filepath.Join(memory, filepath.Base(path))
	n.check(os.WriteFile(own, []byte(text), 0o644))
	n.mount(own, path, "", syscall.MS_BIND)
	return own
}

func (n *Network) mount(source, target, kind string, flags uintptr) {
	if err := syscall.Mount(source, target, kind, flags, ""); err != nil {
		n.t.Fatalf("island: mount %s: %v", target, err)
	}
}
