package production_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/otelyekbar/promyekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestLogs(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/logs.md")
	shop := manual.NewShop(t, page)
	page.Setenv("RELEASE", "v1.42.0")
	program := launch(t, page, probedService)
	awaitLine(t, program, `"msg":"the service is starting","release":"v1.42.0"`)
	awaitLine(t, program, `"msg":"consuming"`)

	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	page.Shows("the message failed", program)
	shop.Send("order-8", "two teas")
	awaitLine(t, program, `"level":"ERROR","msg":"the message was set aside as dead"`)

	program.Stop()
	awaitLine(t, program, `"msg":"stopped consuming"`)
}

// awaitLine waits until a line of the log has a text.
func awaitLine(t *testing.T, log fmt.Stringer, text string) {
	t.Helper()
	await.True(t, 2*time.Minute, "the log has "+text, func() bool {
		return strings.Contains(log.String(), text)
	})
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

type reporter struct{ log *slog.Logger }

func (r reporter) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	return ctx, func(end yekbar.OperationEnd) {
		for i, result := range end.Results {
			id := op.Messages[i].ID
			switch {
			case result.Err != nil:
				r.log.Warn("failure", "consumer", op.Consumer, "message", id, "error", result.Err)
			case result.Outcome == yekbar.Duplicate:
				r.log.Info("duplicate", "consumer", op.Consumer, "message", id)
			}
		}
	}
}

// both is the observer that the page describes under "Keep OpenTelemetry too".
type both struct {
	*promyekbar.Telemetry
	own reporter
}

func (b both) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	ctx, endTelemetry := b.Telemetry.Observe(ctx, op)
	ctx, endOwn := b.own.Observe(ctx, op)
	return ctx, func(end yekbar.OperationEnd) {
		endOwn(end)
		if endTelemetry != nil {
			endTelemetry(end)
		}
	}
}

// The service asks its observer for these methods, to report the gauges.
var _ service.Telemetry = both{}

func TestAnObserverReportsDuplicatesAndFailures(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/logs.md")
	shop := manual.NewShop(t, page)
	store, logger := shop.Store, shop.Log.Logger()

	app := service.New(store, service.Config{Logger: logger, Observer: reporter{logger}})
	wantReports(t, shop, app)
}

func TestAnObserverWorksBesideOpenTelemetry(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/logs.md")
	shop := manual.NewShop(t, page)
	logger := shop.Log.Logger()
	spans := tracetest.NewSpanRecorder()
	tracing := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	telemetry := must.Get(promyekbar.New(otelyekbar.Config{System: "nats", TracerProvider: tracing}))

	app := service.New(shop.Store, service.Config{Logger: logger, Observer: both{telemetry, reporter{logger}}})
	wantReports(t, shop, app)
	if len(spans.Ended()) == 0 {
		t.Error("no span has ended")
	}
}

// wantReports gives app a duplicate and a failing order, and waits for the reporter's lines.
func wantReports(t *testing.T, shop *manual.Shop, app *service.Service[pgx.Tx]) {
	t.Helper()
	source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL())
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	stop := shop.Start(app)
	defer stop()

	shop.Send("order-1", twoTeas)
	shop.AwaitNumber(teaInStock, 98)
	shop.Send("order-1", twoTeas)
	awaitLine(t, shop.Log, "INFO duplicate consumer=inventory message=order-1")

	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	awaitLine(t, shop.Log, "WARN failure consumer=inventory message=order-7")
}
