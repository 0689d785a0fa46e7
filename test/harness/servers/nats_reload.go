package servers

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// ReloadNATS replaces a text in the configuration of a NATS server, and waits until the server
// has read it again.
func (s *Server) ReloadNATS(t testing.TB, old, text string) {
	t.Helper()
	file := s.plan.args[1] // after -c
	config, err := os.ReadFile(file)
	need(t, err)
	need(t, os.WriteFile(file, []byte(strings.Replace(string(config), old, text, 1)), 0o600))

	reloads := func() int {
		log, err := os.ReadFile(s.log)
		need(t, err)
		return strings.Count(string(log), "Reloaded server configuration")
	}
	before := reloads()
	process, err := os.FindProcess(s.PID())
	need(t, err)
	need(t, process.Signal(syscall.SIGHUP))
	await.True(t, initBound, "the reload", func() bool { return reloads() > before })
}
