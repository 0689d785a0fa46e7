package operate

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file waits for brokers that don't show their backlog, such as RabbitMQ. It goes by what
// their consumers do.

const (
	// blindSilence is how long no call must be planned, unless the workers have caught up.
	blindSilence = 5 * time.Second
	// blindPasses limits how often the finish waits for these brokers.
	blindPasses = 3
)

// blind returns the consumers whose brokers don't show their backlog.
func (x *recoverer) blind() (names []string) {
	for _, c := range x.readers {
		if _, ok := c.source.(backlogger); !ok {
			names = append(names, c.Name)
		}
	}
	return names
}

// whyBlindStands says why a consumer doesn't work on a backlog that nobody can see, or returns "".
func (x *recoverer) whyBlindStands(c yekbar.ConsumerStatus) string {
	switch {
	case !slices.Contains(x.blind(), c.Name) || slices.Contains(x.NoRewind, c.Name):
	case c.Paused:
		return "is paused"
	case c.SeenAt.Before(x.state.Began):
		return "has had no worker since the recovery began"
	}
	return ""
}

// awaitBlind returns when no more calls are planned, or when the workers have caught up.
func (b *backlog) awaitBlind(ctx context.Context) error {
	since, err := b.Now(ctx)
	if err != nil {
		return err
	}

	newest := map[string]int64{}
	for lastCall := time.Now(); time.Since(lastCall) < blindSilence; {
		left, err := b.newCalls(ctx, newest)
		if err != nil {
			return err
		}
		if len(left) > 0 {
			if b.caughtUp(ctx, since) {
				return nil
			}
			lastCall = time.Now()
		}
		if err := b.pause(ctx, left); err != nil {
			return err
		}
	}
	return nil
}

// newCalls names the paused effects that have got calls since the last look. It updates newest,
// which has the position of each one's newest call.
func (b *backlog) newCalls(ctx context.Context, newest map[string]int64) (left []string, err error) {
	all, err := b.store.Consumers(ctx)
	for _, c := range all {
		if !IsEffect(c) || slices.Contains(b.state.Marked, c.Name) {
			continue
		}
		position, err := b.newestHeld(ctx, yekbar.HeldFilter{Consumer: c.Name})
		if err != nil {
			return nil, err
		}
		if before, looked := newest[c.Name]; looked && position > before {
			left = append(left, words.ShellQuote(c.Name)+" still gets new calls")
		}
		newest[c.Name] = position
	}
	return left, err
}

// caughtUp reports whether the figures of all workers show that no message from before a time waits.
func (b *backlog) caughtUp(ctx context.Context, since time.Time) bool {
	a, err := b.Activity(ctx, 5*time.Minute)
	if err != nil { // without figures, only silence tells
		return false
	}

	for _, name := range b.blind() {
		s := a.Consumers[name]
		if s == nil || s.Running == 0 {
			return false
		}
		if slices.ContainsFunc(s.Workers, func(w Worker) bool { return w.Runs() && !w.caughtUp(since) }) {
			return false
		}
	}
	return true
}

// caughtUp goes by the age of the worker's messages. If the broker tells none, the worker must
// have been without a message for most of a whole period of its figures.
func (w Worker) caughtUp(since time.Time) bool {
	switch {
	case w.State != WorkerRunning || len(w.Problems) > 0:
		return false
	case w.HasLag:
		return w.SeenAt.Add(-w.Lag).After(since)
	}
	return w.mostlyIdle && w.SeenAt.Add(-minutes.Every).After(since)
}
