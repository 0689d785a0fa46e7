package destinations

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Relays of release 62827012 store no record, but their figures have their routes. So the first
// relay that stores one is compared with those that run.

// nowhere is their address for topics without a destination.
const nowhere = "nowhere"

// judgeByFigures refuses the first relay if it conflicts with all relays that run.
func judgeByFigures(ctx context.Context, store storage.Backend, relay Relay) (Decision, error) {
	rows, err := runningRelays(ctx, store)
	temporary := ctx.Err() != nil || errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, yekbar.ErrTransient)
	if err != nil && temporary {
		return Decision{}, err
	}

	// Any other error leaves nothing to compare: the rights to the figures are optional.
	admitted := judge(Record{}, relay)
	d := admitted
	for _, row := range rows {
		c := compare(routesOf(row), relay.Routes)
		if !c.conflicts() {
			return admitted, nil
		}
		d.refuse(Record{}, relay, whyElsewhere("a running relay of an earlier release", c))
	}
	return d, nil
}

// runningRelays returns the figures of the running relays that have routes in them.
func runningRelays(ctx context.Context, store storage.Backend) ([]storage.WorkerMinute, error) {
	now, err := store.MinuteClock(ctx)
	if err != nil {
		return nil, err
	}

	rows, err := store.LastMinutes(ctx, minutes.Narrow, now.Add(-2*minutes.Narrow))
	return slices.DeleteFunc(rows, func(row storage.WorkerMinute) bool {
		runs := row.State != minutes.Stopped && now.Sub(row.SeenAt) < 3*minutes.Every
		return !runs || len(routesOf(row)) == 0
	}), err
}

func routesOf(row storage.WorkerMinute) (routes []Route) {
	for _, r := range minutes.SetupOf(row).Routes {
		if !slices.Contains(r.To, nowhere) {
			routes = append(routes, Route{Pattern: r.Pattern, To: r.To})
		}
	}
	return routes
}
