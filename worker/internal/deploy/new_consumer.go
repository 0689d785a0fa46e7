package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/siblings"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/run/program"
	"github.com/yekbar-go/yekbar/internal/run/wait"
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
	if c.Can.Registry == nil || c.Can.Operator == nil {
		return nil
	}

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
	all, err := survey.Consumers(ctx, c.Can.Operator)
	c.SawConsumers(all)

	switch {
	case c.ForEffects:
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
	if other.Name == c.Consumer || other.Subscription == recovery.Effects {
		return false, nil
	}

	// Its claims would be pruned by now if it still ran, so no copy is expected any more.
	goneForLong := stored.Retention > 0 && c.Remembered.At.Sub(other.SeenAt) > stored.Retention
	if goneForLong {
		return false, nil
	}

	// With a subscription of its own, the consumer can only have replaced one of the same program.
	if !ReadsOneOf(c.Source, stored.Queues) {
		if !mayShareMessages(c.Caps.Subscription, other.Subscription) || c.isOnOtherBroker(other) {
			return false, nil
		}
		if same, err := c.isOfThisProgram(ctx, other); !same || err != nil {
			return false, err
		}
	}

	if hasClaims, err := c.hasClaims(ctx, other.Name); !hasClaims || err != nil {
		return false, err
	}
	if removed, err := survey.RemovedSince(ctx, c.Can.Operator, other.Name, other.SeenAt); removed || err != nil {
		return false, err
	}

	// This comes last, because it may wait.
	return !siblings.Has(ctx, other.Name), ctx.Err()
}

// isOnOtherBroker is for a consumer that reads none of this worker's queues. It reports whether that
// consumer's subscription has the same name all the same, as in another region.
//
// The ID of a queue may also change with the broker's address. So this counts only if the broker keeps
// acknowledged messages: there the check for a restore would find the claims of a former name.
func (c *Checks) isOnOtherBroker(other yekbar.ConsumerStatus) bool {
	queuesKnown := len(queueHashes(c.Source)) > 0 && len(c.Remembered.All[other.Name].Queues) > 0
	return c.Positioner != nil && queuesKnown && other.Subscription == c.Caps.Subscription
}

// mayShareMessages reports whether two subscriptions may get the same messages. It is false if their
// names show different brokers or different streams. Queues may be bound to anything.
func mayShareMessages(one, other string) bool {
	broker, streams := streamsOf(one)
	otherBroker, otherStreams := streamsOf(other)
	if broker == "" || broker != otherBroker {
		return false
	}

	return streams == nil || slices.ContainsFunc(streams, func(s string) bool { return slices.Contains(otherStreams, s) })
}

// streamsOf splits the name of a subscription, such as "kafka orders,refunds/billing". It returns no
// streams for a broker whose subscriptions don't name any.
func streamsOf(subscription string) (broker string, streams []string) {
	broker, rest, _ := strings.Cut(subscription, " ")
	end := strings.LastIndexByte(rest, '/')
	if end < 0 || !slices.Contains([]string{"nats", "kafka", "redis"}, broker) {
		return broker, nil
	}
	return broker, strings.Split(rest[:end], ",")
}

// isOfThisProgram reports whether a consumer last ran in a build of this program.
func (c *Checks) isOfThisProgram(ctx context.Context, other yekbar.ConsumerStatus) (bool, error) {
	if stored := c.Remembered.All[other.Name].Program; stored != "" {
		return stored == program.Main(), nil
	}

	// The program is unknown, as with a worker of 62827012. If such a worker runs, it most likely
	// belongs to another service.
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
