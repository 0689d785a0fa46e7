package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/siblings"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/run/program"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker/internal/blame"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// A consumer that gets a new name without Config.FormerNames has no claims, so each copy of an
// earlier message takes effect again. If its subscription is new as well, the broker may even deliver
// all messages again. This file tells such a rename from a consumer that is really new.
//
// Effects are left out on both sides. They have no subscription that could show a rename.

// CheckNewConsumer refuses the first start of a consumer whose claims seem to be under another name,
// or in other tables. A person can confirm that the consumer is new.
func (c *Checks) CheckNewConsumer(ctx context.Context) error {
	c.Health.Watch("start", "the look for the claims of a new consumer", health.StartPatience)
	var refusal error
	err := wait.Insist(ctx, func(ctx context.Context) (err error) {
		refusal, err = c.findHiddenClaims(ctx)
		return err
	})
	if err != nil || refusal == nil {
		return err
	}

	if own := c.Remembered.All[c.Consumer]; own.IsConfirmed(c.Remembered.At) {
		c.Remembered.DoesOtherWork = true
		return nil
	}

	// This call stores the name, so that the command knows it. It fails if a rename has replaced
	// the name, and that error has the better advice.
	if err := wait.Insist(ctx, c.ConfirmName); err != nil {
		return err
	}
	return refusal
}

// findHiddenClaims returns a refusal if the consumer is new, but seems to have claims elsewhere.
func (c *Checks) findHiddenClaims(ctx context.Context) (refusal, err error) {
	// The worker needs this list too. Passing it on saves a second read.
	all, err := c.Store.ListConsumers(ctx)
	c.SawConsumers(all)

	switch {
	case c.NoBroker:
		return nil, nil
	case err != nil && blame.Unavailable(err):
		return nil, err
	case err != nil:
		c.Log.Warn("the other consumers can't be read, so the worker can't notice if this one was renamed", "error", err)
		return nil, nil
	}

	if isNew, err := c.isNew(ctx, all); !isNew || err != nil {
		return nil, err
	}

	for _, other := range all {
		former, err := c.mayBeFormerName(ctx, other)
		if err != nil {
			return nil, err
		}
		if former {
			return c.renameRefusal(other), nil
		}
	}
	return c.findInOtherTables(ctx)
}

// isNew reports whether the consumer has never run, under none of its declared names. Its row alone
// proves nothing, because a refused start may have left it.
func (c *Checks) isNew(ctx context.Context, all []yekbar.ConsumerStatus) (bool, error) {
	hasRun := slices.ContainsFunc(all, func(s yekbar.ConsumerStatus) bool {
		return slices.Contains(c.Claims.Names, s.Name) && !s.SeenAt.IsZero()
	})
	if hasRun {
		return false, nil
	}

	hasClaims, err := c.anyNameHasClaims(ctx)
	return !hasClaims, err
}

// mayBeFormerName reports whether another consumer has applied messages that this one would get,
// and seems to have given way to it.
func (c *Checks) mayBeFormerName(ctx context.Context, other yekbar.ConsumerStatus) (bool, error) {
	stored := c.Remembered.All[other.Name]
	hasNoBroker := other.Subscription == recovery.Effects || other.Subscription == recovery.Timers
	if other.Name == c.Consumer || hasNoBroker {
		return false, nil
	}

	// With a subscription of its own, the consumer can only have replaced one of the same program.
	if !ReadsOneOf(c.Source, stored.Queues) {
		// A former name would not protect against copies that are older than Retention either.
		goneForLong := stored.Retention > 0 && c.Remembered.At.Sub(other.SeenAt) > stored.Retention
		if goneForLong || !c.mayGetMessagesOf(other.Subscription, &stored) {
			return false, nil
		}
		if same, err := c.isOfThisProgram(ctx, other); !same || err != nil {
			return false, err
		}
	}

	if hasClaims, err := c.hasClaims(ctx, other.Name); !hasClaims || err != nil {
		return false, err
	}
	if removed, err := survey.RemovedSince(ctx, c.Store, other.Name, other.SeenAt); removed || err != nil {
		return false, err
	}

	// This comes last, because it may wait.
	return !siblings.Has(ctx, other.Name), ctx.Err()
}

// isOfThisProgram reports whether a consumer last ran in a build of this program.
func (c *Checks) isOfThisProgram(ctx context.Context, other yekbar.ConsumerStatus) (bool, error) {
	if stored := c.Remembered.All[other.Name].Program; stored != "" {
		return stored == program.Main(), nil
	}

	// The program is unknown, as after go build main.go. If its worker runs, it most likely belongs
	// to another service.
	signs, err := c.readSignsOfLife(ctx)
	return signs.livenessOf(other) < seenLately, err
}

func (c *Checks) renameRefusal(former yekbar.ConsumerStatus) error {
	ownSubscription := ""
	if ReadsOneOf(c.Source, c.Remembered.All[former.Name].Queues) {
		ownSubscription = " If both consumers need the messages, give the new one a subscription of its own."
	}

	return fmt.Errorf("the consumer is new, and seems to replace %q, whose messages would take effect again. If that is its former name, set worker.Config{FormerNames: []string{%[1]q}}.%s If it does other work, run: %s",
		former.Name, ownSubscription, settings.ConfirmCommand(c.Consumer))
}
