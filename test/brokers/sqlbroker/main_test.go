package sqlbroker_test

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(consumerRole, consumeOne)
	os.Exit(brokersuite.Main(m, openURL))
}
