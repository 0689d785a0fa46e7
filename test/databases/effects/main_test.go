// Package effects_test tests the package effect with real databases, with a bank that
// gives no answer, and with a process that is killed.
package effects_test

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(workerRole, runWorker)
	os.Exit(servers.Main(m))
}
