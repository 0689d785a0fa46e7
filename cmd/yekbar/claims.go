package main

import (
	"context"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type claimsCommands struct {
	Show   claimsShowCommand   `cmd:"" help:"Show the claim of a message: was it applied, and when?"`
	Forget claimsForgetCommand `cmd:"" help:"Delete a claim, so that its message can be applied again."`
}

type claimsShowCommand struct {
	databaseFlags
	jsonFlag
	Consumer  string `arg:"" help:"The consumer's name."`
	MessageID string `arg:"" help:"The message's ID, or 'SOURCE ID'."`
}

// Help returns what --help prints below the summary.
func (claimsShowCommand) Help() string {
	return `A claim records what happened to a message:

    applied  it took effect, or Config.Entity skipped it (JSON: may_be_outdated)
    parked   the database retries it
    dead     it needs a person's decision

If messages of several CloudEvents sources have this ID, all their claims are printed.

JSON: consumer, message_id, state, claimed_at, fingerprint (hex), result{text or base64} or null; others[] with the same fields, if there are more claims.

Examples:

    yekbar claims show inventory 0198c5f2-7a1e
    yekbar claims show inventory '/shop 536365' --json

` + exitStatuses
}

// Run prints the claim.
func (c *claimsShowCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		return s.out.Print(s.Claims(ctx, c.Consumer, c.MessageID))
	})
}

type claimsForgetCommand struct {
	changeFlags
	Consumer  string `arg:"" help:"The consumer's name."`
	MessageID string `arg:"" help:"The message's ID, or 'SOURCE ID'. An ID that fits several messages is refused."`
}

// Help returns what --help prints below the summary.
func (claimsForgetCommand) Help() string {
	return `When the broker delivers the message again, it is treated as new and takes effect. If it took effect before, it then does so a second time.

Don't use this to correct a message that has planned an effect or added an outbox message. Neither is taken back. If the handler now plans the effect with another payload, the message dies, and the first call stays. Instead, book the difference in a transaction of your own, with a new effect for a refund.

Parked and dead messages are refused, because the database has their only copy: replay or discard them.

JSON: action, consumer, message_id, by, reason, warnings[].

Examples:

    yekbar claims forget inventory 0198c5f2-7a1e \
        --reason 'its change was undone by hand; it is sent again'

` + exitStatuses
}

// Run deletes the claim.
func (c *claimsForgetCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		return s.PlanForget(ctx, c.Consumer, c.MessageID)
	})
}
