package production_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestChecklist(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/checklist.md")
	server := servers.StartPostgreSQL(t, servers.Options{Fsync: true})
	shop := manual.NewShopIn(t, page, server.URL())
	startQuickstart(shop)

	page.Run("export")
	page.Await("yekbar doctor")
}
