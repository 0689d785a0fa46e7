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
func (d *deployChecks) findOtherConsumers(ctx context.Context) error {
	if d.can.Operator == nil {
		return nil
	}
	all, err := survey.Consumers(ctx, d.can.Operator)
	d.sawConsumers(all) // here, because that saves a second read of the list

	switch {
	case d.forEffects:
		return nil
	case err != nil && unavailable(err):
		return err
	case err != nil:
		d.log.Warn("the other consumers can't be read, so the worker can't notice if this one was renamed", "error", err)
		return nil
	case !d.isNew(ctx, all):
		return nil
	}

	explained := slices.Concat(d.claims.names, siblings.Of(ctx))
	d.renamed.others = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		return c.Subscription == recovery.Effects || slices.Contains(explained, c.Name)
	})
	if len(d.renamed.others) > 0 {
		d.renamed.looks.Store(renamedLooks)
	}
	return nil
}

// isNew reports whether the consumer has never run. A refused start may have left its row.
func (d *deployChecks) isNew(ctx context.Context, all []yekbar.ConsumerStatus) bool {
	i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == d.consumer })
	if i < 0 {
		return true
	}
	if all[i].Subscription != "" || !all[i].SeenAt.IsZero() || d.can.Settings == nil {
		return false
	}

	hasClaims, err := d.can.Settings.HasClaims(ctx, d.consumer, time.Time{})
	return err == nil && !hasClaims
}

// warnOfInheritedQueue warns a new consumer whose queue another one has read. If the broker keeps
// acknowledged messages, checkPositions has proof instead, and has refused the start.
func (d *deployChecks) warnOfInheritedQueue(ctx context.Context) {
	if d.takesOver {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()

	for _, other := range d.renamed.others {
		if !readsOneOf(d.source, d.remembered.all[other.Name].Queues) {
			continue
		}
		if has, err := settings.HasClaims(ctx, d.can.Settings, other.Name, time.Time{}); has && err == nil {
			d.renamed.looks.Store(0)
			d.log.Warn("another consumer has read this queue before. If that is this consumer's former name, stop now and set worker.Config.FormerNames, or copies of earlier messages take effect again. If this consumer does other work, ignore this", "other", other.Name)
			return
		}
	}
}

// mayBeRenamed reports whether warnIfRenamed still wants to see messages.
func (d *deployChecks) mayBeRenamed() bool { return d.renamed.looks.Load() > 0 }

// warnIfRenamed warns if another consumer has handled one of the first messages.
func (d *deployChecks) warnIfRenamed(ctx context.Context, own yekbar.Claim) {
	if own.MessageID == "" || d.renamed.looks.Add(-1) < 0 {
		return
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	other, err := d.earlierConsumerOf(ctx, own)
	switch {
	case err != nil:
		d.log.Debug("whether another consumer has handled a message can't be read", "message", own.MessageID, "error", err)
	case other != "" && !d.renamed.warned.Swap(true):
		d.renamed.looks.Store(0)
		d.log.Warn("this consumer is new, and another one has handled its messages before. If that is its former name, stop now and set worker.Config.FormerNames; otherwise each message takes effect again. If both consumers should handle the messages, ignore this", "message", own.MessageID, "other", other)
	}
}

// earlierConsumerOf returns another consumer that has handled a message, or "". An equal ID
// alone proves nothing, because two producers may both count from 1.
func (d *deployChecks) earlierConsumerOf(ctx context.Context, own yekbar.Claim) (string, error) {
	others := slices.Clone(d.renamed.others)
	for {
		other, err := d.claims.claimedByOther(ctx, others, own.MessageID)
		if other == "" || err != nil {
			return "", err
		}
		stored, err := d.can.Operator.Claim(ctx, other, own.MessageID)
		if samePayload := own.Conflict(stored) == nil; samePayload || err != nil {
			return other, err
		}
		others = slices.DeleteFunc(others, func(c yekbar.ConsumerStatus) bool { return c.Name == other })
	}
}
