package takeover

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }
