package send_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
)

// The page's Python and its triggers are those of examples/outbox-sql and examples/verify, which have
// their own tests.
func TestFromSQL(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/from-sql.md")
	manual.NewShop(t, page)
	page.Run("psql")
	page.Run("yekbar outbox list")
}
