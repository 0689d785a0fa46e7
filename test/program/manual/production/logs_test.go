package production_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestLogs(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/logs.md")
	shop := manual.NewShop(t, page)
	page.Setenv("RELEASE", "v1.42.0")
	program := launch(t, page, probedService)
	page.Shows("the service is starting", program)

	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	page.Shows("the message failed", program)
	shop.Send("order-8", "two teas")
	page.Shows("set aside as dead", program)

	program.Stop()
	page.Shows("the service is stopping", program)
}

func TestAHandlerLogsItsMessage(t *testing.T) {
	t.Parallel()
	var output manual.Output
	logger := output.Logger()
	ctx := yekbar.WithCause(t.Context(), yekbar.Cause{Consumer: "inventory", MessageID: "order-1"})

	cause, _ := yekbar.CauseFrom(ctx)
	logger.InfoContext(ctx, "taking stock", "consumer", cause.Consumer, "message", cause.MessageID)

	if want := "consumer=inventory message=order-1"; !strings.Contains(output.String(), want) {
		t.Errorf("the log has %q, want %q", &output, want)
	}
}
