package main

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
)

// exportMetrics sets up OpenTelemetry, as in any service. examples/consumer also exports traces.
func exportMetrics(mux *http.ServeMux) error {
	reader, err := prometheus.New()
	if err != nil {
		return err
	}
	otel.SetMeterProvider(metric.NewMeterProvider(metric.WithReader(reader)))
	mux.Handle("GET /metrics", promhttp.Handler())
	return nil
}
