package main

import (
	"context"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operate"
)

type consumersCommands struct {
	Confirm consumersConfirmCommand `cmd:"" help:"Confirm that a consumer reads another subscription."`
}

type consumersConfirmCommand struct {
	changeFlags
	Subscription string `required:"" placeholder:"NAME" help:"The new subscription, as the worker's error names it, such as 'nats ORDERS/inventory'."`
	Consumer     string `arg:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (consumersConfirmCommand) Help() string {
	return `A worker refuses to start if its consumer has claims from another subscription: a new message with the same ID as an old one would be treated as a duplicate, and never applied.

Confirm only if both subscriptions have the same messages, for example after a stream was renamed or moved.

JSON: action, consumer, by, reason.

Examples:

    yekbar consumers confirm inventory --subscription 'nats ORDERS2/inventory' \
        --reason 'the stream was moved'

` + exitStatuses
}

// Run confirms the subscription.
func (c *consumersConfirmCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		return s.PlanConfirm(ctx, c.Consumer, c.Subscription)
	})
}
