package operate

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

const (
	// signWait is how long findRunning waits for a sign of life. A running
	// worker gives one every minute; the rest is time for it to arrive.
	signWait = 70 * time.Second
	// signInterval is how often findRunning looks for a sign of life.
	signInterval = 2 * time.Second
)

// checkClaims refuses to go back to messages that the consumer may have no claims
// for: they would be applied a second time. Every message after the saved positions
// either has a claim, or its effect was lost together with the claim. Earlier
// messages may have been applied under another consumer's name, or by another
// program.
func (o *Operator) checkClaims(ctx context.Context, c yekbar.ConsumerStatus, all []yekbar.ConsumerStatus, saved, to map[string]string) error {
	if !anyBefore(to, saved) {
		return nil
	}
	refused := func(format string, args ...any) error {
		return Refused(format, args...).Then(". Nothing was changed; ", Option("apply-again"), " rewinds anyway")
	}
	i := slices.IndexFunc(all, func(other yekbar.ConsumerStatus) bool {
		return other.Name != c.Name && other.Subscription != "" && other.Subscription == c.Subscription && !other.SeenAt.IsZero()
	})
	if i >= 0 {
		return refused("consumer %q reads the same subscription as %q did, and would apply again what %[2]q has applied. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead, so that it keeps its claims",
			c.Name, all[i].Name)
	}
	if last, err := o.store.LastApplied(ctx, c.Name); err != nil || !last.IsZero() {
		return err
	}
	return refused("consumer %q has no claim of an applied message, so it would apply every message that is delivered again, even if it was applied before. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead", c.Name)
}

// anyBefore reports whether a position is before the saved one, or has no saved one
// to compare with.
func anyBefore(to, saved map[string]string) bool {
	for partition, position := range to {
		ahead, err := isAhead(saved[partition], position)
		if saved[partition] != position && (saved[partition] == "" || ahead || err != nil) {
			return true
		}
	}
	return false
}

// checkStopped returns an error if a worker of the consumer still runs: a
// rewind would end it with an error.
func (o *Operator) checkStopped(ctx context.Context, c yekbar.ConsumerStatus, w RewindOptions) error {
	if w.WorkersStopped {
		return nil
	}
	running, err := o.findRunning(ctx, []yekbar.ConsumerStatus{c}, w.Watching)
	if err != nil || running == nil {
		return err
	}
	return Refused("a worker of consumer %q still runs: it gave a sign of life at %s. Stop all its workers, then rewind. Nothing was changed", c.Name, words.Time(running.SeenAt))
}

// findRunning returns one of these consumers that has a running worker, or nil. If the last
// sign of life is recent, it waits for the next one.
func (o *Operator) findRunning(ctx context.Context, among []yekbar.ConsumerStatus, watching func(age, limit time.Duration) error) (*yekbar.ConsumerStatus, error) {
	seen := lastSign(among)
	for told := false; ; told = true {
		// Also the first time: a worker may have started since the plan was made.
		all, err := o.survey.ListConsumers(ctx)
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			if slices.ContainsFunc(among, func(before yekbar.ConsumerStatus) bool { return before.Name == c.Name && c.SeenAt.After(before.SeenAt) }) {
				return &c, nil
			}
		}
		now, err := o.Now(ctx)
		left := signWait - now.Sub(seen)
		if err != nil || seen.IsZero() || left <= 0 {
			return nil, err
		}
		if !told && watching != nil {
			if err := watching(now.Sub(seen), left); err != nil {
				return nil, err
			}
		}
		if !wait.For(ctx, min(left, signInterval)) {
			return nil, ctx.Err()
		}
	}
}

// lastSign returns the time of the last sign of life of any worker.
func lastSign(all []yekbar.ConsumerStatus) (last time.Time) {
	for _, c := range all {
		if c.SeenAt.After(last) {
			last = c.SeenAt
		}
	}
	return last
}
