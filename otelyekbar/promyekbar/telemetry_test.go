package promyekbar_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/otelyekbar/promyekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func scrape(h http.Handler) string {
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return answer.Body.String()
}

func hasMetric(scraped, name string) bool {
	return regexp.MustCompile(`(?m)^` + name + `[{ ]`).MatchString(scraped)
}

// scrapeAfterAnOrder runs a service, and scrapes it when it has consumed a message.
func scrapeAfterAnOrder(t *testing.T, telemetry *promyekbar.Telemetry) (scraped string) {
	synctest.Test(t, func(t *testing.T) {
		queues := membroker.New(membroker.Config{Topics: []string{"orders"}})
		must.Succeed(t, queues.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: "order-1"}}))

		app := service.New(memstore.New(), service.Config{Observer: telemetry, Logger: slog.New(slog.DiscardHandler)})
		app.Outbox(queues.Publisher())
		app.Consume("inventory", queues.Source("orders"), func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil })

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- app.Run(ctx) }()
		synctest.Wait()
		scraped = scrape(telemetry)
		stop()
		must.Succeed(t, <-ended)
	})
	return scraped
}

// The tests of examples/consumer give the whole dashboard and all rules to a real Prometheus.
func TestAScrapeHasTheNamesOfTheDashboard(t *testing.T) {
	scraped := scrapeAfterAnOrder(t, must.Get(promyekbar.New(otelyekbar.Config{})))
	dashboard := string(must.Get(os.ReadFile("../monitoring/dashboard.json")))

	for _, name := range []string{
		"yekbar_worker_messages_total", "yekbar_worker_healthy", "yekbar_outbox_age_seconds", "messaging_process_duration_seconds_bucket",
	} {
		if !hasMetric(scraped, name) || !strings.Contains(dashboard, name) {
			t.Errorf("%s is missing in the dashboard, or in:\n%s", name, scraped)
		}
	}
	if !strings.Contains(scraped, `messaging_consumer_group_name="inventory"`) || !hasMetric(scraped, "go_goroutines") {
		t.Errorf("the consumer's label or the runtime's metrics are missing in:\n%s", scraped)
	}
}

func TestNothingGlobalChanges(t *testing.T) {
	before := otel.GetMeterProvider()
	other := must.Get(promyekbar.New(otelyekbar.Config{}))
	scrapeAfterAnOrder(t, must.Get(promyekbar.New(otelyekbar.Config{})))

	if otel.GetMeterProvider() != before {
		t.Error("the global provider was replaced")
	}
	for name, h := range map[string]http.Handler{"another Telemetry": other, "the default registry": promhttp.Handler()} {
		if strings.Contains(scrape(h), "inventory") {
			t.Errorf("%s has the service's metrics", name)
		}
	}
}

func TestSpansGoToTheUsersProvider(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	tracing := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	scrapeAfterAnOrder(t, must.Get(promyekbar.New(otelyekbar.Config{TracerProvider: tracing})))

	if !slices.ContainsFunc(spans.Ended(), func(s trace.ReadOnlySpan) bool { return s.Name() == "process orders" }) {
		t.Errorf("the handler's span is not among the %d that have ended", len(spans.Ended()))
	}
}

func TestAScrapeHasTheUsersInstruments(t *testing.T) {
	telemetry := must.Get(promyekbar.New(otelyekbar.Config{}))
	must.Get(telemetry.MeterProvider().Meter("shop").Int64Counter("shop.refunds")).Add(t.Context(), 1)

	if scraped := scrape(telemetry); !hasMetric(scraped, "shop_refunds_total") {
		t.Errorf("the counter is missing in:\n%s", scraped)
	}
}

func TestAnotherMeterProviderIsRefused(t *testing.T) {
	_, err := promyekbar.New(otelyekbar.Config{MeterProvider: noop.NewMeterProvider()})
	if err == nil || !strings.Contains(err.Error(), "use otelyekbar.New") {
		t.Errorf("got %v", err)
	}
}
