package operate

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/wait"
	"github.com/yekbar-go/yekbar/internal/words"
)

const (
	// signWait is how long checkStopped waits for a sign of life. A running
	// worker gives one every minute; the rest is time for it to arrive.
	signWait = 70 * time.Second
	// signInterval is how often checkStopped looks for a sign of life.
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
// rewind would end it with an error. If the last sign of life is recent,
// checkStopped waits for the next one.
func (o *Operator) checkStopped(ctx context.Context, c yekbar.ConsumerStatus, w RewindOptions) error {
	if w.WorkersStopped {
		return nil
	}
	seen := c.SeenAt
	for told := false; ; told = true {
		// Also the first time: a worker may have started since the plan was made.
		c, now, err := o.knownNow(ctx, c.Name)
		if err != nil {
			return err
		}
		if c.SeenAt.After(seen) {
			return Refused("a worker of consumer %q still runs: it gave a sign of life at %s. Stop all its workers, then rewind. Nothing was changed", c.Name, words.Time(c.SeenAt))
		}
		left := signWait - now.Sub(seen)
		if seen.IsZero() || left <= 0 {
			return nil
		}
		if !told && w.Watching != nil {
			if err := w.Watching(now.Sub(seen), left); err != nil {
				return err
			}
		}
		if !wait.For(ctx, min(left, signInterval)) {
			return ctx.Err()
		}
	}
}
