package main

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type pauseCommand struct {
	changeFlags
	All      bool   `help:"Pause all consumers, effects and relays."`
	Consumer string `arg:"" optional:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (pauseCommand) Help() string {
	return `Within seconds, all workers of the consumer stop starting messages. They finish the messages that they are handling. All other messages wait in the broker, parked messages wait in the database, and no attempt is counted. Claims from SQL fail at once, with SQLSTATE YK002.

A pause of a consumer doesn't stop the calls that its handler has already planned. To stop those, also pause the effect, by its name.

Run it with --all in a copy of production, before any program starts there. Otherwise the copy can take production's messages. Unless it is a dump of PostgreSQL, it also repeats waiting calls, and publishes its outbox. Consumers that start later are paused too. HTTP handlers, and your own calls of Process, go on. A paused worker still joins its Kafka group or MQTT session, so give the copy its own broker.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar pause inventory --reason 'stock table is being repaired'
    yekbar pause inventory --by ada --reason 'deploy of v2' --json
    yekbar pause --all --reason 'staging copy'

` + exitStatuses
}

// Run pauses the consumer.
func (c *pauseCommand) Run(p *program) error {
	return setPaused(p, &c.changeFlags, c.Consumer, c.All, true)
}

type resumeCommand struct {
	changeFlags
	All      bool   `help:"End yekbar pause --all. Other pauses stay."`
	Consumer string `arg:"" optional:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (resumeCommand) Help() string {
	return `The consumer's workers start messages again within seconds.

With --all, it ends yekbar pause --all, and the pause of effects and relays in a database that was loaded from a dump. If that dump was a restore, run yekbar recover instead.

After a worker has raised the alarm of a restore, no effect can be resumed: only yekbar recover ends that alarm.

JSON: action, consumer, by, reason, warnings[].

Examples:

    yekbar resume inventory --reason 'stock table is repaired'
    yekbar resume --all --reason 'the copy has its own broker and provider'

` + exitStatuses
}

// Run resumes the consumer.
func (c *resumeCommand) Run(p *program) error {
	return setPaused(p, &c.changeFlags, c.Consumer, c.All, false)
}

func setPaused(p *program, f *changeFlags, consumer string, all, paused bool) error {
	if all == (consumer != "") {
		return &statusError{exitUsage, errors.New(`expected "<consumer>" or --all, but not both`)}
	}
	return carryOut(p, f, terminal.Decision{}, func(ctx context.Context, s *session) (*operate.Plan[operate.Change], error) {
		if all {
			return s.PlanPauseAll(ctx, paused)
		}
		return s.PlanPause(ctx, consumer, paused)
	})
}
