package operate

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// SetPaused pauses or resumes a consumer.
func (o *Operator) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s, err := o.store()
	if err != nil {
		return err
	}
	before, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	var warnings []string
	switch {
	case paused && before.Paused:
		warnings = append(warnings, fmt.Sprintf("it was already paused, by %s since %s: %s", words.Safe(before.PausedBy.Name), words.Time(before.PausedAt), words.Safe(before.PausedBy.Reason)))
	case !paused && !before.Paused && SelfPaused(now, before):
		warnings = append(warnings, "no person had paused it. It has paused itself, and goes on only when a message succeeds: "+words.Safe(before.SelfPauseReason))
	case !paused && !before.Paused:
		warnings = append(warnings, "it was not paused")
	}
	if err := s.SetPaused(ctx, consumer, paused, by); err != nil {
		return err
	}
	if paused {
		return o.printChanged(changedJSON{Action: "pause", Consumer: consumer, Warnings: warnings}, by,
			"%s: paused; within seconds its workers stop starting messages, and finish those that they are handling", words.ShellQuote(consumer))
	}
	return o.printChanged(changedJSON{Action: "resume", Consumer: consumer, Warnings: warnings}, by,
		"%s: resumed; its workers start messages again within seconds", words.ShellQuote(consumer))
}

// Confirm registers another subscription for a consumer.
func (o *Operator) Confirm(ctx context.Context, consumer, subscription string, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s, err := find[yekbar.RegistryStore](o, "doesn't know the consumers' subscriptions")
	if err != nil {
		return err
	}
	before, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	if err := s.ConfirmSubscription(ctx, consumer, subscription, by); err != nil {
		return err
	}
	return o.printChanged(changedJSON{Action: "confirm", Consumer: consumer}, by,
		"%s: changed its subscription from %s to %s; its claims stay valid, so a message with an ID that has a claim is a duplicate",
		words.ShellQuote(consumer), words.ShellQuote(words.OrNone(before.Subscription)), words.ShellQuote(subscription))
}
