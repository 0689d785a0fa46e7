// Package promyekbar offers the metrics of otelyekbar to Prometheus, under the names that Yekbar's
// dashboard and alert rules use:
//
//	telemetry, err := promyekbar.New(otelyekbar.Config{System: "nats"})
//	…
//	app := service.New(store, service.Config{Observer: telemetry})
//	mux.Handle("GET /metrics", telemetry)
//
// It changes neither OpenTelemetry's global providers nor Prometheus's default registry. Spans go to
// Config.TracerProvider, as with otelyekbar.New.
//
// It is a package of its own, so that a program with another exporter doesn't link Prometheus's client.
package promyekbar

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/yekbar-go/yekbar/otelyekbar"
)

// A Telemetry is an [otelyekbar.Telemetry] that is also the http.Handler of its metrics. It is safe
// for concurrent use. It runs no goroutine, so there is nothing to close.
type Telemetry struct {
	*otelyekbar.Telemetry

	provider metric.MeterProvider
	handler  http.Handler
}

// New is [otelyekbar.New] with a provider of metrics that Prometheus can scrape. So it refuses a
// c.MeterProvider.
func New(c otelyekbar.Config) (*Telemetry, error) {
	if c.MeterProvider != nil {
		return nil, errors.New("promyekbar: Config.MeterProvider is set, but New makes its own: remove it, or use otelyekbar.New and export that provider's metrics yourself")
	}

	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	if err != nil {
		return nil, fmt.Errorf("promyekbar: create the exporter: %w", err)
	}

	c.MeterProvider = sdk.NewMeterProvider(sdk.WithReader(reader))
	telemetry, err := otelyekbar.New(c)
	if err != nil {
		return nil, err
	}
	return &Telemetry{
		Telemetry: telemetry,
		provider:  c.MeterProvider,
		handler:   promhttp.HandlerFor(registry, promhttp.HandlerOpts{}),
	}, nil
}

// ServeHTTP answers a scrape with the metrics of Yekbar, of Go's runtime and of the process. It
// asks for no sign-in, so serve it on a port that only your monitoring reaches.
func (t *Telemetry) ServeHTTP(w http.ResponseWriter, r *http.Request) { t.handler.ServeHTTP(w, r) }

// MeterProvider returns the provider behind the scrapes. Make your own instruments with it, and
// they appear beside Yekbar's.
func (t *Telemetry) MeterProvider() metric.MeterProvider { return t.provider }
