package recovering

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/takeover"
	"github.com/yekbar-go/yekbar/internal/text/words"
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
	return operate.Refused(format, args...).Then(". Nothing was changed; ", operate.Option("apply-again"), " rewinds anyway")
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
	return operate.Refused("a worker of consumer %q still runs: it gave a sign of life at %s. Stop all its workers, then rewind. Nothing was changed", w.consumer.Name, words.Time(running.SeenAt))
}

// warnOfAcceptedGap warns of a rewind to messages that a person has left without claims.
func (r *Rewound) warnOfAcceptedGap(accepted map[string]string) {
	if passed := takeover.Passed(accepted, targets(r.Partitions)); len(passed) > 0 {
		r.Warn("consumer %q may have messages without claims before %s, which yekbar recover --nothing-restored has accepted. They take effect now, even if they were skipped or applied before",
			r.Consumer, words.ShellQuote(takeover.List(passed)))
	}
}
