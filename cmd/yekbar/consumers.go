package main

import (
	"context"
	"errors"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type consumersCommands struct {
	Confirm consumersConfirmCommand `cmd:"" help:"Confirm that a consumer reads another subscription, has other settings, has lost messages, or was removed."`
}

type consumersConfirmCommand struct {
	changeFlags
	Identity     bool   `help:"Accept another Config.Scope or Config.ID, or a new consumer that looks renamed, and end the warnings about changed settings."`
	Loss         bool   `help:"You have dealt with the messages that the broker has lost: end their alarm."`
	Removed      bool   `help:"The consumer, effect or HTTP handler no longer runs, on purpose: stop missing its workers."`
	Subscription string `placeholder:"NAME" help:"The new subscription, as the worker's error names it, such as 'nats ORDERS/inventory'."`
	Consumer     string `arg:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (consumersConfirmCommand) Help() string {
	return `A worker refuses to start if its consumer has claims from another subscription: a new message with the same ID as an old one would be treated as a duplicate, and never applied.

Confirm only if both subscriptions have the same messages, for example after a stream was renamed or moved.

A worker also refuses another Config.ID or Config.Scope, and a scope or CloudEvents source that imported claims lack. A copy of an earlier message would take effect again. Use --identity only if no such copy can come, or if the handler also claims the old claim key. It allows one switch, within a week.

A new consumer is refused if it seems to replace another one, or has claims in other tables of the database. Use --identity only if it should handle the messages again, because it does other work. For a rename, set worker.Config.FormerNames instead.

A claim from SQL is refused if it has a scope and the Go workers have none, or the reverse. Without Go workers it is compared with the first claim, and --identity ends that check.

If a broker has removed messages that the consumer needs, yekbar status and doctor name their offsets until you use --loss. It brings no message back: first have the producers send them again with the same IDs, or repair your data. A later loss is reported again.

After a consumer was removed from your code, doctor and the console miss its workers. Use --removed when the last one has stopped. It deletes nothing, and ends when a worker runs again.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar consumers confirm inventory --subscription 'nats ORDERS2/inventory' \
        --reason 'the stream was moved'
    yekbar consumers confirm inventory --identity --reason 'the handler claims both keys'
    yekbar consumers confirm inventory --loss --reason 'the shop has resent them'
    yekbar consumers confirm mailing --removed --reason 'we send no more mails'

` + exitStatuses
}

// Run confirms the change.
func (c *consumersConfirmCommand) Run(p *program, parsed *kong.Context) error {
	var subscription *string // it may be given, and empty
	if slices.ContainsFunc(parsed.Path, func(at *kong.Path) bool { return at.Flag != nil && at.Flag.Name == "subscription" }) {
		subscription = &c.Subscription
	}
	changed := subscription != nil || c.Identity
	if changed && c.Loss {
		return &statusError{exitUsage, errors.New("--loss is a decision of its own: use it without --subscription and --identity")}
	}
	if c.Removed && (changed || c.Loss) {
		return &statusError{exitUsage, errors.New("--removed is a decision of its own: use it without --subscription, --identity and --loss")}
	}
	if !changed && !c.Loss && !c.Removed {
		return &statusError{exitUsage, errors.New("what has changed? Use --subscription NAME or --identity, --loss for lost messages, or --removed")}
	}
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		if c.Removed {
			return s.PlanConfirmRemoval(ctx, c.Consumer)
		}
		if c.Loss {
			return s.PlanConfirmLoss(ctx, c.Consumer)
		}
		if c.Identity {
			return s.PlanConfirmIdentity(ctx, c.Consumer, subscription)
		}
		return s.PlanConfirm(ctx, c.Consumer, c.Subscription)
	})
}
