package otelyekbar

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"

	"github.com/yekbar-go/yekbar/service/alarms"
)

// WatchDatabase reports the [alarms.State] of a store until stop is called. The package service
// calls it. Each collection queries the database. If that fails, yekbar.database.readable is 0,
// and OpenTelemetry's error handler gets the first error of a series.
//
// If a Telemetry watches several stores, the later ones get the attribute yekbar.database, with
// the numbers from 2 on.
func (t *Telemetry) WatchDatabase(store any) (stop func() error, err error) {
	var attributes []attribute.KeyValue
	if n := t.databases.Add(1); n > 1 {
		attributes = append(attributes, attribute.Int64("yekbar.database", n))
	}

	var failing atomic.Bool
	instruments := []instrument{databaseReadable, databaseRestored, recoveryAge, changedSettings, unhealthyRelays, reportedWarnings}
	return t.watch(instruments, attributes, func(ctx context.Context, report reportFunc) {
		ctx, cancel := context.WithTimeout(ctx, statsTimeout)
		defer cancel()
		s, err := alarms.Read(ctx, store)
		report(databaseReadable, oneIf(err == nil))
		if failedBefore := failing.Swap(err != nil); err != nil && !failedBefore {
			otel.Handle(fmt.Errorf("otelyekbar: read the alarms: %w", err))
		}

		for i, value := range map[instrument]float64{
			databaseRestored: oneIf(s.Restored),
			recoveryAge:      s.RecoveryAge.Seconds(),
			changedSettings:  float64(s.ChangedSettings),
			unhealthyRelays:  float64(s.UnhealthyRelays),
			reportedWarnings: float64(s.Warnings),
		} {
			if err == nil || value > 0 { // after an error, 0 may mean unknown
				report(i, value)
			}
		}
	})
}
