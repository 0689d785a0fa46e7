package released

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestASecondProcessOnOneDurableIsRefused(t *testing.T) {
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) {
		f := newFirm(t, d, schema.Version)
		first, right, server := f.launch(current).works(), f.config, servers.NATS(t)
		f.config.Consumer = []string{"mailing"}
		f.config.Source = strings.Replace(right.Source, server, proxy.Start(t, server).URL(), 1) // another address
		f.launch(current).fails(`consumer "billing" already reads the subscription`)
		f.config = right
		f.finish(first.works())
	})
}

func TestEqualNamesOnTwoServersBothRun(t *testing.T) {
	t.Parallel()
	f := newFirm(t, drivers.Named(t, "pgx"), schema.Version)
	first := f.launch(current).works()
	f.wantExact()
	f.useBroker(servers.StartNATS(t, servers.Options{}).URL())
	f.config.Consumer = []string{"billing-abroad"}
	f.launch(current).books().stop()
	first.stop()
}
