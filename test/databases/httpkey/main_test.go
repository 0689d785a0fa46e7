// Package httpkey_test tests the package httpkey with real databases, and with
// processes that are killed.
package httpkey_test

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(serverRole, runServer)
	os.Exit(servers.Main(m))
}
