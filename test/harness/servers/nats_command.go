package servers

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const natsCommandVersion = "v0.5.0"

// NATSCommand returns the path of nats, the command with which operators manage a server. It
// builds the command once. Only long tests use it.
func NATSCommand(t testing.TB) string {
	t.Helper()
	f, err := openFolder()
	need(t, err)
	bin := filepath.Join(f.base, "bin", "natscli-"+natsCommandVersion)
	unlock, err := lockFile(bin + ".lock")
	need(t, err)
	defer unlock()

	program := filepath.Join(bin, "nats")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	install := exec.CommandContext(t.Context(), "go", "install", "github.com/nats-io/natscli/nats@"+natsCommandVersion)
	install.Env = append(os.Environ(), "GOBIN="+bin)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("build the nats command: %v\n%s", err, out)
	}
	return program
}
