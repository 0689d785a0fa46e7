package operate

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// WakeWithin is how long an autoscaler may take to start a process for work that is due.
const WakeWithin = 5 * time.Minute

// ScaledToZero returns the names of the consumers that need no worker now. Their last worker had
// Config.ScalesToZero, and no parked message is overdue. Whether messages wait in the broker is
// unknown. It reads nothing while all consumers give signs of life.
func (o *Operator) ScaledToZero(ctx context.Context, now time.Time, all []*Consumer) (map[string]bool, error) {
	quiet := slices.DeleteFunc(slices.Clone(all), func(c *Consumer) bool {
		return c.SeenAt.IsZero() || now.Sub(c.SeenAt.Time) <= prune.Every+minutes.Every
	})
	if len(quiet) == 0 {
		return nil, nil
	}
	last, err := o.lastWorkers(ctx, quiet)
	if err != nil {
		return nil, err
	}

	scales := func(row storage.WorkerMinute) bool { return minutes.SetupOf(row).ScalesToZero }
	anyScales := slices.ContainsFunc(slices.Collect(maps.Values(last)), scales)

	atZero := map[string]bool{}
	for _, c := range quiet {
		// An HTTP handler has no such setting, so it goes by the workers.
		followsWorkers := anyScales && last[c.Name].Kind == minutes.HTTP
		if !scales(last[c.Name]) && !followsWorkers {
			continue
		}
		overdue, err := o.mayBeOverdue(ctx, now, c)
		if err != nil {
			return nil, err
		}
		if !overdue {
			atZero[c.Name] = true
		}
	}
	return atZero, nil
}

// lastWorkers returns the last row of the newest worker of each consumer.
func (o *Operator) lastWorkers(ctx context.Context, of []*Consumer) (map[string]storage.WorkerMinute, error) {
	quietest := slices.MinFunc(of, func(a, b *Consumer) int { return a.SeenAt.Compare(b.SeenAt.Time) })
	rows, err := o.store.LastMinutes(ctx, minutes.Wide, quietest.SeenAt.Add(-minutes.Wide).Truncate(minutes.Wide))

	last := map[string]storage.WorkerMinute{}
	for _, row := range rows {
		if row.StartedAt.After(last[row.Consumer].StartedAt) {
			last[row.Consumer] = row
		}
	}
	return last, err
}

// mayBeOverdue reports whether a parked message could have been handled more than WakeWithin ago.
// With too many messages to read, it says yes, unless they are timers.
func (o *Operator) mayBeOverdue(ctx context.Context, now time.Time, c *Consumer) (bool, error) {
	if c.Parked == 0 || c.Paused != nil {
		return false, nil
	}
	if c.Parked+c.Dead >= StatusSample {
		// Many timers are usual, and their age counts from their due time.
		timersAreInTime := c.Timer && (c.OldestParked.IsZero() || now.Sub(c.OldestParked.Time) <= WakeWithin)
		return !timersAreInTime, nil
	}

	// Only the first message of an ordering key can run. It is the last one in this list.
	firstIsOverdue := map[string]bool{}
	for h, err := range o.store.Heads(ctx, storage.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, Limit: StatusSample}, NoErrors: true}) {
		if err != nil {
			return false, err
		}
		due := later(h.Due, h.At) // an effect with a head start is due before it was planned
		overdue := h.State == yekbar.StateParked && now.Sub(due) > WakeWithin
		if h.Ordered {
			firstIsOverdue[h.Message.OrderingKey] = overdue
		} else if overdue {
			return true, nil
		}
	}
	return slices.Contains(slices.Collect(maps.Values(firstIsOverdue)), true), nil
}
