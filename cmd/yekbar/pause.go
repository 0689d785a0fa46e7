package main

import (
	"context"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operate"
)

type pauseCommand struct {
	changeFlags
	Consumer string `arg:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (pauseCommand) Help() string {
	return `Within seconds, all workers of the consumer stop starting messages. They finish the messages that they are handling. All other messages wait in the broker, parked messages wait in the database, and no attempt is counted.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar pause inventory --reason 'stock table is being repaired'
    yekbar pause inventory --by ada --reason 'deploy of v2' --json

` + exitStatuses
}

// Run pauses the consumer.
func (c *pauseCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		return s.PlanPause(ctx, c.Consumer, true)
	})
}

type resumeCommand struct {
	changeFlags
	Consumer string `arg:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (resumeCommand) Help() string {
	return `The consumer's workers start messages again within seconds.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar resume inventory --reason 'stock table is repaired'

` + exitStatuses
}

// Run resumes the consumer.
func (c *resumeCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		return s.PlanPause(ctx, c.Consumer, false)
	})
}
