package outbox

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(relayRole, runRelayChild)
	os.Exit(servers.Main(m))
}
