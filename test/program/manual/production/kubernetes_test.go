package production_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const probedService = "test/program/manual/production/probed"

func TestKubernetes(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/kubernetes.md")
	if !strings.Contains(readFile(t, "examples/consumer/deployment.yaml"), page.Block("yaml", "Deployment")) {
		t.Error("the page's Deployment differs from the example's")
	}

	// The service starts in an outage of the broker.
	nats := servers.StartNATS(t, servers.Options{})
	page.UseDatabase(servers.PostgreSQL(t))
	page.Setenv("NATS_URL", nats.URL())
	must.Succeed(t, nats.Kill())
	program := launch(t, page, probedService)
	awaitCommand(t, page, "curl -s 127.0.0.1:8080/readyz | grep 'the broker is unavailable'")
	page.Must("curl -fsS 127.0.0.1:8080/livez")

	must.Succeed(t, nats.Restart())
	awaitCommand(t, page, "curl -fsS 127.0.0.1:8080/readyz")
	must.Succeed(t, program.Signal(syscall.SIGTERM))
}
