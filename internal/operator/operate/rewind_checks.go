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
	// signOfLifeWait is how long findRunning waits for a sign of life. A running
	// worker gives one every minute; the rest is time for it to arrive.
	signOfLifeWait = 70 * time.Second
	// signOfLifePoll is how often findRunning looks for a sign of life.
	signOfLifePoll = 2 * time.Second
)

// checkClaims refuses to go back to messages that the consumer may have no claims for: they would
// be applied a second time.
func (w *rewind) checkClaims(ctx context.Context, all []yekbar.ConsumerStatus) error {
	// Every message after the saved positions either has a claim, or its change was lost together
	// with the claim.
	if !anyBefore(targets(w.result.Partitions), w.saved) {
		return nil
	}

	// Earlier messages may have been applied under another consumer's name.
	c := w.consumer
	for _, other := range all {
		sameSubscription := other.Subscription != "" && other.Subscription == c.Subscription
		otherHasRun := other.Name != c.Name && !other.SeenAt.IsZero()
		if sameSubscription && otherHasRun {
			return refuseToApplyAgain("consumer %q reads the same subscription as %q did, and would apply again what %[2]q has applied. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead, so that it keeps its claims",
				c.Name, other.Name)
		}
	}

	// If the consumer has applied nothing, another program may have applied them.
	lastApplied, err := w.store.LastApplied(ctx, c.Name)
	if err != nil || !lastApplied.IsZero() {
		return err
	}
	return refuseToApplyAgain("consumer %q has no claim of an applied message, so it would apply every message that is delivered again, even if it was applied before. If the consumer was renamed, put its old name into the worker's Config.FormerNames instead", c.Name)
}

// refuseToApplyAgain returns a refusal that names the flag which overrides it.
func refuseToApplyAgain(format string, args ...any) error {
	return Refused(format, args...).Then(". Nothing was changed; ", Option("apply-again"), " rewinds anyway")
}

// anyBefore reports whether a target is before the saved position of its partition, or can't be
// compared with it.
func anyBefore(to, saved map[string]string) bool {
	for partition, target := range to {
		if saved[partition] == target {
			continue
		}
		if saved[partition] == "" {
			return true
		}
		if ahead, err := isAhead(saved[partition], target); ahead || err != nil {
			return true
		}
	}
	return false
}

// checkStopped refuses if a worker of the consumer still runs. A rewind would end that worker with
// an error.
func (w *rewind) checkStopped(ctx context.Context) error {
	if w.options.WorkersStopped {
		return nil
	}

	running, err := w.findRunning(ctx, []yekbar.ConsumerStatus{w.consumer}, w.options.Watching)
	if err != nil || running == nil {
		return err
	}
	return Refused("a worker of consumer %q still runs: it gave a sign of life at %s. Stop all its workers, then rewind. Nothing was changed", w.consumer.Name, words.Time(running.SeenAt))
}

// findRunning returns a consumer that has a running worker, or nil. among has the consumers as they
// were when the plan was made. If their last sign of life is recent, it waits for the next sign.
// RewindOptions explains watching.
func (o *Operator) findRunning(ctx context.Context, among []yekbar.ConsumerStatus, watching func(age, limit time.Duration) error) (*yekbar.ConsumerStatus, error) {
	seen := lastSeen(among)
	for first := true; ; first = false {
		// The list is read even if the last sign is old. A worker may have started since the plan
		// was made.
		all, err := o.survey.ListConsumers(ctx)
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			hasNewSign := slices.ContainsFunc(among, func(before yekbar.ConsumerStatus) bool {
				return before.Name == c.Name && c.SeenAt.After(before.SeenAt)
			})
			if hasNewSign {
				return &c, nil
			}
		}

		now, err := o.Now(ctx)
		if err != nil {
			return nil, err
		}
		left := signOfLifeWait - now.Sub(seen)
		if seen.IsZero() || left <= 0 {
			return nil, nil
		}

		if first && watching != nil {
			if err := watching(now.Sub(seen), left); err != nil {
				return nil, err
			}
		}
		if !wait.For(ctx, min(left, signOfLifePoll)) {
			return nil, ctx.Err()
		}
	}
}

// lastSeen returns the time of the last sign of life of any worker.
func lastSeen(all []yekbar.ConsumerStatus) (last time.Time) {
	for _, c := range all {
		if c.SeenAt.After(last) {
			last = c.SeenAt
		}
	}
	return last
}
