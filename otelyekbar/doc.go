// Package otelyekbar reports Yekbar's work to OpenTelemetry: spans and metrics by the
// conventions for messaging, traces that continue through the outbox, the broker and
// effects, and gauges for alerts.
//
//	telemetry, err := otelyekbar.New(otelyekbar.Config{System: "nats"})
//	…
//	app := service.New(store, service.Config{Observer: telemetry})
//
// Without the package service, give it to each part:
//
//	consumer, err := yekbar.NewConsumer("inventory", store, takeStock, yekbar.Config{Observer: telemetry})
//	w, err := worker.New(source, consumer, worker.Config{Observer: telemetry})
//	box, err := outbox.New(store, outbox.Config{OnAdd: telemetry.OnAdd})
//	relay, err := outbox.NewRelay(store, publisher, outbox.RelayConfig{Observer: telemetry})
//	stop, err := telemetry.Watch(w)
//	stop, err = telemetry.WatchOutbox(store)
//	stop, err = telemetry.WatchDatabase(store)
//
// An effect takes it as effect.Config.Consumer.Observer, and an HTTP handler as
// httpkey.Config.Observer. [Telemetry.Observe] lists the spans of each part.
//
// For Prometheus, call New of the package promyekbar instead, whose result also serves /metrics.
// Your program sets up other exporters itself. The folder monitoring has a Grafana dashboard and
// Prometheus alert rules. docs/reference/metrics.md in the repository lists all metrics.
package otelyekbar
