package otelyekbar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service/alarms"
	"github.com/yekbar-go/yekbar/worker"
)

// WatchAll is Watch for each worker, and WatchOutbox unless box is nil. The package service
// calls it. If workers have the same name, the later ones get the attribute yekbar.worker,
// with the numbers from 2 on.
func (t *Telemetry) WatchAll(workers []*worker.Worker, box outbox.Backend) (stop func() error, err error) {
	var stops []func() error
	note := func(stopOne func() error, failed error) {
		err = errors.Join(err, failed)
		if failed == nil {
			stops = append(stops, stopOne)
		}
	}
	named := map[string]int{}
	for _, w := range workers {
		named[w.Name()]++
		if named[w.Name()] == 1 {
			note(t.Watch(w))
		} else {
			note(t.Watch(w, attribute.Int("yekbar.worker", named[w.Name()])))
		}
	}
	if box != nil {
		note(t.WatchOutbox(box))
	}
	stop = func() (err error) {
		for _, stopOne := range stops {
			err = errors.Join(err, stopOne())
		}
		return err
	}
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// Watch reports a worker's Stats, Health and Warnings until stop is called. It asks neither the
// database nor the broker. If several workers of a process have the same consumer name,
// tell them apart with attributes.
func (t *Telemetry) Watch(w *worker.Worker, attributes ...attribute.KeyValue) (stop func() error, err error) {
	instruments := []instrument{
		workerMessages, workerHealthy, workerLag, workerHeld, pruneBehind, heldMessages, parkedAge, heldEstimated, openLosses,
		workerRunning, workerPaused, workerWarnings, slowTenants, scalesToZero, workerRenamed,
	}
	config := w.Config()
	return t.watch(instruments, append([]attribute.KeyValue{keyConsumer.String(w.Name())}, attributes...), func(_ context.Context, report reportFunc) {
		s := w.Stats()
		for outcome, n := range map[string]int64{"applied": s.Applied, "duplicate": s.Duplicates, "outdated": s.Outdated, "failed": s.Failed, "parked": s.Parked, "dead": s.SetAside} {
			report(workerMessages, float64(n), keyOutcome.String(outcome))
		}
		for reason, n := range s.Reasons {
			report(heldMessages, float64(n), keyReason.String(reason), keyState.String(string(storage.StateOf(reason))))
		}
		var age time.Duration
		if !s.OldestParked.IsZero() {
			age = max(0, time.Since(s.OldestParked))
		}
		report(parkedAge, age.Seconds())
		report(heldEstimated, oneIf(s.Estimated))
		report(openLosses, float64(s.OpenLosses))
		report(workerHealthy, oneIf(w.Health() == nil))
		if s.HasLag {
			report(workerLag, s.Lag.Seconds())
		}
		report(workerHeld, float64(s.Held))
		report(pruneBehind, s.PruneBehind.Seconds())
		report(workerWarnings, float64(len(w.Warnings())))
		report(slowTenants, float64(s.SlowTenants))
		for _, cause := range pauseCauses {
			report(workerPaused, oneIf(s.Paused == cause), keyCause.String(string(cause)))
		}

		// These tell the alert rules whether a worker is missing.
		report(workerRunning, oneIf(s.Running))
		report(scalesToZero, oneIf(config.ScalesToZero))
		for _, name := range config.FormerNames {
			report(workerRenamed, 1, keyFormerName.String(name))
		}
	})
}

var pauseCauses = []worker.PauseCause{
	worker.PausedByPerson, worker.PausedByRecovery, worker.PausedByRestore, worker.PausedByRename, worker.PausedByFailures,
}

// statsTimeout is well below the 10 s after which Prometheus gives up all metrics.
const statsTimeout = 3 * time.Second

// mostCounted is the number at which the counts of the outbox stop.
const mostCounted = 100_000

// WatchOutbox reports the backlog of a store's outbox until stop is called. Each collection
// queries the database. If that fails, yekbar.outbox.readable is 0, and OpenTelemetry's
// error handler gets the error. Tell several outboxes apart with attributes.
//
// Each count stops at 100,000, and yekbar.outbox.capped is then 1. The age is exact.
func (t *Telemetry) WatchOutbox(store outbox.Backend, attributes ...attribute.KeyValue) (stop func() error, err error) {
	backend, err := storage.Of(store)
	if err != nil {
		return nil, fmt.Errorf("otelyekbar: WatchOutbox: %w", err)
	}

	instruments := []instrument{outboxReadable, outboxMessages, outboxCapped, outboxAge, outboxRelays, outboxPaused}
	return t.watch(instruments, attributes, func(ctx context.Context, report reportFunc) {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		s, err := backend.OutboxQueue().StatsUpTo(ctx, mostCounted+1)
		report(outboxReadable, oneIf(err == nil))
		if err != nil { // an error of the callback would keep some readers from exporting anything
			otel.Handle(fmt.Errorf("otelyekbar: read the outbox: %w", err))
			return
		}
		for state, n := range map[string]int64{"waiting": s.Waiting, "scheduled": s.Scheduled, "dead": s.Dead} {
			report(outboxMessages, float64(min(n, mostCounted)), keyState.String(state))
			report(outboxCapped, oneIf(n > mostCounted), keyState.String(state))
		}
		report(outboxAge, s.Oldest.Seconds())
		report(outboxRelays, float64(s.Relays))

		// A user that only sends may lack the right to the audit log. Then the gauge is missing.
		if paused, err := alarms.AllPaused(ctx, store); err == nil {
			report(outboxPaused, oneIf(paused))
		}
	})
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

type reportFunc func(instrument, float64, ...attribute.KeyValue)

// watch has collect called whenever the metrics are read.
func (t *Telemetry) watch(instruments []instrument, common []attribute.KeyValue, collect func(context.Context, reportFunc)) (stop func() error, err error) {
	created := map[instrument]metric.Float64Observable{}
	var all []metric.Observable
	for _, i := range instruments {
		unit, description := metric.WithUnit(i.unit), metric.WithDescription(i.description)
		if i == workerMessages {
			created[i], err = t.meter.Float64ObservableCounter(i.name, unit, description)
		} else {
			created[i], err = t.meter.Float64ObservableGauge(i.name, unit, description)
		}
		if err != nil {
			return nil, fmt.Errorf("otelyekbar: create %s: %w", i.name, err)
		}
		all = append(all, created[i])
	}
	registration, err := t.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		collect(ctx, func(i instrument, value float64, attributes ...attribute.KeyValue) {
			o.ObserveFloat64(created[i], value, metric.WithAttributes(append(attributes, common...)...))
		})
		return nil
	}, all...)
	if err != nil {
		return nil, fmt.Errorf("otelyekbar: register the gauges: %w", err)
	}
	return registration.Unregister, nil
}
