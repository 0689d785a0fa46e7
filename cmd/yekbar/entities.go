package main

import (
	"context"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type versionsCommands struct {
	List  versionsListCommand  `cmd:"" help:"Show the version of an entity, or the highest versions."`
	Reset versionsResetCommand `cmd:"" help:"Correct or delete the version of an entity."`
}

type versionsListCommand struct {
	databaseFlags
	jsonFlag
	Limit    int    `default:"20" placeholder:"N" help:"Print the highest N, up to 10000. Default: ${default}."`
	Consumer string `arg:"" help:"The consumer's name."`
	Entity   string `arg:"" optional:"" help:"Only this entity. Default: read all of them."`
}

// Help returns what --help prints below the summary.
func (versionsListCommand) Help() string {
	return `A consumer with Config.Entity keeps the highest version of each entity, and skips messages with a lower one. So one wrong, huge version silences its entity. Such versions come first in this list.

JSON: consumer, more, entities[]: entity, version (a string), message_id (empty after a reset), at.

Examples:

    yekbar versions list addresses
    yekbar versions list addresses customer-42 --json

` + exitStatuses
}

// Run prints the versions.
func (c *versionsListCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		return s.out.Versions(s.Versions(ctx, c.Consumer, c.Entity, c.Limit))
	})
}

type versionsResetCommand struct {
	changeFlags
	To       *string `placeholder:"VERSION" help:"The last right version: a number, or a time like 2026-12-01T09:30:00Z. Default: delete the entity's row."`
	Consumer string  `arg:"" help:"The consumer's name."`
	Entity   string  `arg:"" help:"The entity's name."`
}

// Help returns what --help prints below the summary.
func (versionsResetCommand) Help() string {
	return `Prefer --to. Without it the entity's next message runs, even an old one that was parked or dead.

Your own tables stay as they are, and skipped messages keep their claims. So have the producer send the entity's state again, with a new ID. The audit log keeps the entity's name and both versions, under the message that had raised the version.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar versions reset addresses customer-42 --to 8 --reason 'a test sent 999999'

` + exitStatuses
}

// Run resets the version.
func (c *versionsResetCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		return s.PlanResetVersion(ctx, c.Consumer, c.Entity, c.To)
	})
}
