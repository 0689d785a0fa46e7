package main

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type pruneCommand struct {
	changeFlags
	Retention time.Duration `placeholder:"TIME" help:"Also move the watermark to this long ago, such as 30d, as the consumer's workers do. Use at least the workers' Config.Retention. Default: don't move it."`
	For       time.Duration `placeholder:"TIME" help:"Keep pruning for this long. Default: go through the claims once."`
	Batch     int           `default:"500" placeholder:"N" help:"Claims to delete in one transaction. Default: ${default}."`
	Rest      time.Duration `default:"50ms" placeholder:"TIME" help:"Pause between two transactions. Default: ${default}."`
	DryRun    bool          `help:"Print how many claims would be deleted, and delete none."`
	Consumer  string        `arg:"" help:"The consumer's name."`
}

// Help returns what --help prints below the summary.
func (pruneCommand) Help() string {
	return `Workers prune their own consumers. Use this command for a consumer whose workers are down, or don't prune, and for one that only claims from SQL.

It deletes the claims of messages that were applied before the consumer's watermark. It never deletes claims of parked or dead messages. If the broker later delivers a message from before the watermark that has no claim, a worker sets it aside as dead (beyond-window) instead of applying it. A claim from SQL treats it as new.

--retention moves the watermark. To give you time to notice a wrong value,

    a new watermark is published a minute before claims are deleted by it, and
    between two calls it moves at most twice as fast as time passes.

Of a longer gap between two calls, only ten minutes count. So call the command every ten minutes, or each day with --for 13h. It warns if the watermark ends more than an hour behind. In the seven days after an import, --retention does nothing: the broker may still deliver the imported messages again.

In times, m means minutes; a month is 30d.

JSON: action, consumer, by, reason, warnings[], deleted, watermark, behind_seconds; with --dry-run dry_run, would_delete, would_delete_at_once and before instead of the last three.

Examples:

    yekbar prune inventory --reason 'disk is filling up'
    yekbar prune inventory --retention 30d --dry-run --reason 'disk is filling up'
    yekbar prune inventory --retention 30d --for 13h --by cron --reason nightly

` + exitStatuses
}

// Run prunes the consumer.
func (c *pruneCommand) Run(p *program) error {
	return carryOut(p, &c.changeFlags, terminal.Decision{DryRun: c.DryRun}, func(ctx context.Context, s *session) (*operate.Plan[operate.Pruned], error) {
		return s.PlanPrune(ctx, c.Consumer, operate.PruneOptions{Retention: c.Retention, For: c.For, Batch: c.Batch, Rest: c.Rest})
	})
}
