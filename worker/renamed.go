package worker

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/siblings"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// A consumer that gets a new name has no claims. If its subscription is new as
// well, the broker delivers every message again, and each takes effect a second
// time. A consumer that another program adds looks the same, so the worker can only warn.

// renamedLooks is how many messages a new consumer looks up under other names.
const renamedLooks = 20

// renamedCheck is what a worker needs to notice that its consumer was renamed.
type renamedCheck struct {
	others []yekbar.ConsumerStatus
	looks  atomic.Int64 // messages that will still be looked up
	warned atomic.Bool
}

// findOtherConsumers lists the other consumers of the database if this one is new. An effect
// often has the ID of the message that planned it, so its claims are no sign of a new name.
func (w *Worker) findOtherConsumers(ctx context.Context) error {
	if w.can.Operator == nil {
		return nil
	}
	all, err := survey.Consumers(ctx, w.can.Operator)
	w.chores.selfPause.inheritFrom(all) // here, because that saves a second read of the list

	switch {
	case w.performsEffects():
		return nil
	case err != nil && unavailable(err):
		return err
	case err != nil:
		w.log.Warn("the other consumers can't be read, so the worker can't notice if this one was renamed", "error", err)
		return nil
	case !w.isNew(ctx, all):
		return nil
	}

	explained := slices.Concat(w.claims.names, siblings.Of(ctx))
	w.renamed.others = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		return c.Subscription == recovery.Effects || slices.Contains(explained, c.Name)
	})
	if len(w.renamed.others) > 0 {
		w.renamed.looks.Store(renamedLooks)
	}
	return nil
}

// isNew reports whether the consumer has never run. A refused start may have left its row.
func (w *Worker) isNew(ctx context.Context, all []yekbar.ConsumerStatus) bool {
	i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == w.p.Name() })
	if i < 0 {
		return true
	}
	if all[i].Subscription != "" || !all[i].SeenAt.IsZero() || w.can.Settings == nil {
		return false
	}

	hasClaims, err := w.can.Settings.HasClaims(ctx, w.p.Name(), time.Time{})
	return err == nil && !hasClaims
}

// warnOfInheritedQueue warns a new consumer whose queue another one has read. If the broker keeps
// acknowledged messages, checkPositions has proof instead, and has refused the start.
func (w *Worker) warnOfInheritedQueue(ctx context.Context) {
	if w.config.TakesOver != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()

	for _, other := range w.renamed.others {
		if !w.readsOneOf(w.remembered.all[other.Name].Queues) {
			continue
		}
		if has, err := settings.HasClaims(ctx, w.can.Settings, other.Name, time.Time{}); has && err == nil {
			w.renamed.looks.Store(0)
			w.log.Warn("another consumer has read this queue before. If that is this consumer's former name, stop now and set worker.Config.FormerNames, or copies of earlier messages take effect again. If this consumer does other work, ignore this", "other", other.Name)
			return
		}
	}
}

// warnIfRenamed warns if another consumer has handled one of the first messages.
func (w *Worker) warnIfRenamed(ctx context.Context, j *job) {
	if w.renamed.looks.Load() <= 0 || j.id() == "" || w.renamed.looks.Add(-1) < 0 {
		return
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	other, err := w.earlierConsumerOf(ctx, j)
	switch {
	case err != nil:
		w.log.Debug("whether another consumer has handled a message can't be read", "message", j.name(), "error", err)
	case other != "" && !w.renamed.warned.Swap(true):
		w.renamed.looks.Store(0)
		w.log.Warn("this consumer is new, and another one has handled its messages before. If that is its former name, stop now and set worker.Config.FormerNames; otherwise each message takes effect again. If both consumers should handle the messages, ignore this", "message", j.name(), "other", other)
	}
}

// earlierConsumerOf returns another consumer that has handled a job's message, or "". An equal ID
// alone proves nothing, because two producers may both count from 1.
func (w *Worker) earlierConsumerOf(ctx context.Context, j *job) (string, error) {
	own := j.storedClaim()
	others := slices.Clone(w.renamed.others)
	for {
		other, err := w.claims.claimedByOther(ctx, others, own.MessageID)
		if other == "" || err != nil {
			return "", err
		}
		stored, err := w.can.Operator.Claim(ctx, other, own.MessageID)
		if samePayload := own.Conflict(stored) == nil; samePayload || err != nil {
			return other, err
		}
		others = slices.DeleteFunc(others, func(c yekbar.ConsumerStatus) bool { return c.Name == other })
	}
}
