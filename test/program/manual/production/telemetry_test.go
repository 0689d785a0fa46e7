package production_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The page's code is that of the example consumer. The tests of package examples receive its spans.
func TestTelemetry(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/telemetry.md")
	page.Setenv("NATS_URL", servers.StartNATS(t, servers.Options{}).URL())
	page.UseDatabase(servers.PostgreSQL(t))
	page.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "")
	program := launch(t, page, "examples/consumer")

	awaitCommand(t, page, "curl -fsS 127.0.0.1:8080/readyz")
	page.Must("curl -fsS 127.0.0.1:8080/orders/1 -d '" + twoTeas + "'")
	awaitCommand(t, page, `curl -s 127.0.0.1:8080/metrics | grep '^yekbar_worker_messages_total.*"applied"} 1$'`)
	program.Stop()
}
