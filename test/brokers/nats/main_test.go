package nats

import (
	"context"
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(workerRole, runWorkerChild)
	subprocess.Role(walletRole, runWallet)
	os.Exit(brokersuite.Main(m, open, stores...))
}

func open(ctx context.Context, url string) (broker.Source, error) {
	return natsbroker.OpenSource(ctx, url)
}
