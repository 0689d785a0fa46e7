package main

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

const batchFields = `batch, consumer, held_as, cause and error (of its first message), by, reason, at, messages, applied, outdated, waiting, retrying, died, stopped, other, ends_at (when the last untried message is due)`

type deadProgressCommand struct {
	databaseFlags
	jsonFlag
	Consumer string `placeholder:"NAME" help:"Without a batch: only the replays of this consumer."`
	Limit    int    `default:"10" placeholder:"N" help:"Without a batch: print the newest N, up to 100. Default: ${default}."`
	Wait     bool   `help:"Wait until each message of the batch, or of the newest batch, was tried once. The exit status is 3 unless all were applied."`
	Batch    string `arg:"" optional:"" help:"The batch, as yekbar dead replay --all prints it. Default: the newest ones."`
}

// Help returns what --help prints below the summary.
func (deadProgressCommand) Help() string {
	return `Each yekbar dead replay --all is a batch. Each of its messages is counted as one of these:

    applied     it took effect
    outdated    its handler was skipped; see yekbar versions
    waiting     it was not tried yet, or is in its first attempt
    retrying    it failed, and is parked for another attempt
    died again  it is dead again, or was until a later replay
    stopped     yekbar dead stop took it back
    other       a person discarded, forgot or resolved it

The outcome of a later replay doesn't count for this batch.

JSON: batches[]: ` + batchFields + `.

Examples:

    yekbar dead progress
    yekbar dead progress 5c1e9a07d2b84f36 --wait
    yekbar dead progress --consumer inventory --json | jq '.batches[0].died'

` + exitStatuses
}

// Run prints the progress.
func (c *deadProgressCommand) Run(p *program) error {
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		switch {
		case c.Batch == "" && c.Wait:
			newest, err := s.Batches(ctx, c.Consumer, 1)
			if err != nil {
				return err
			}
			if len(newest) == 0 {
				return operate.Refused("--wait requires a batch, and there was no yekbar dead replay --all yet")
			}
			c.Batch = newest[0].ID
		case c.Batch == "":
			return s.out.Batches(s.Batches(ctx, c.Consumer, c.Limit))
		case c.Consumer != "":
			return operate.Refused("--consumer and a batch exclude each other")
		}
		b, err := s.Batch(ctx, c.Batch)
		if err == nil && c.Wait {
			b, err = s.Follow(ctx, c.Batch, s.out.Following)
		}
		err = s.out.Batches([]operate.Batch{b}, err)
		if err == nil && c.Wait {
			return b.Err()
		}
		return err
	})
}

type deadStopCommand struct {
	changeFlags
	DryRun bool   `help:"List the messages that would be stopped, and change nothing."`
	Yes    bool   `help:"Don't ask before the change."`
	Batch  string `arg:"" help:"The batch, as yekbar dead progress prints it."`
}

// Help returns what --help prints below the summary.
func (deadStopCommand) Help() string {
	return `The messages of the batch that no worker has taken become dead again, with their old errors, attempts and time. A later yekbar dead replay chooses them as before.

Messages that a worker has taken go on, and so do effects whose call has begun. To make those wait too, use yekbar pause.

` + eachFields + `

Examples:

    yekbar dead stop 5c1e9a07d2b84f36 --reason 'they die again'
    yekbar dead stop 5c1e9a07d2b84f36 --reason 'how many are left?' --dry-run

` + exitStatuses
}

// Run stops the batch.
func (c *deadStopCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, p.decision(c.DryRun, c.Yes), func(ctx context.Context, s *session) (*bulkPlan, error) {
		return s.PlanStop(ctx, c.Batch)
	})
}
