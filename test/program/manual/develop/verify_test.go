package develop_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestVerify(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/develop/verify.md")
	page.Setenv("YEKBAR_TEST_POSTGRES", servers.PostgreSQL(t))
	page.Setenv("YEKBAR_VERIFY_BROKER", "")
	page.Must("cp -R '" + servers.Repository(t) + "/examples/verify/.' .")

	page.Run("cat messages.json")
	page.Run("cat node/wrong.js")
	page.Run("npm install")
	page.Run("export")
	page.Run("yekbar verify")
	page.Run("yekbar verify")
}
