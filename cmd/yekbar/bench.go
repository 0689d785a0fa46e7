package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/bench"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// pruners is how many workers delete claims at the same time, with --prune.
const pruners = 4

type benchCommand struct {
	Database   string        `required:"" env:"YEKBAR_DATABASE" placeholder:"URL" help:"The database: sqlite:PATH, postgres://USER:PASSWORD@HOST:PORT/DB or mysql://USER:PASSWORD@HOST:PORT/DB. Other users of this machine can see a password in a flag, but not in the variable."`
	Style      []string      `placeholder:"STYLE,…" help:"The styles to measure, see above. Default: all that the database supports."`
	Clients    []int         `default:"8,32" placeholder:"N,…" help:"Messages that are handled at the same time; each number is measured. Default: ${default}."`
	Duplicates int           `placeholder:"PERCENT" help:"Percentage of messages that are duplicates. Default: 0."`
	Failing    int           `placeholder:"PERCENT" help:"Percentage of messages whose handler fails. Default: 0."`
	Lines      int           `default:"1" placeholder:"N" help:"Rows that each message changes, in random order. Default: ${default}."`
	Hot        bool          `help:"Let all messages change the same row."`
	Claims     int           `placeholder:"N" help:"PostgreSQL: also measure each style with N claims in the table, and print their size on disk."`
	OrderedIDs bool          `name:"ordered-ids" help:"Use message IDs that grow with time (UUIDv7) instead of random ones (UUIDv4)."`
	Rounds     int           `default:"5" placeholder:"N" help:"Number of rounds. In each round, every style is measured once. Default: ${default}."`
	Time       time.Duration `default:"4s" placeholder:"TIME" help:"How long a style is measured in one round. Default: ${default}."`
	Prune      int           `placeholder:"CLAIMS" help:"PostgreSQL: measure instead how much deleting N expired claims slows messages down."`
	Rate       int           `default:"500" placeholder:"N" help:"With --prune: messages per second. Default: ${default}."`
	JSON       bool          `help:"Print one JSON object instead of tables."`
}

// Help returns what --help prints below the summary.
func (benchCommand) Help() string {
	return `For each message, the command claims it, changes one of 10,000 rows, and commits. It compares these styles:

    ordinary       a Handler that executes the UPDATE
    batch          a Handler, with 100 messages in a transaction
    batch-set      a BatchHandler that changes the rows of 100 messages at once

and on PostgreSQL, with pgx, also:

    queued         a Handler whose UPDATE is sent together with COMMIT
    single         a StatementHandler, which needs one round trip
    database/sql   like ordinary, but with sqlstore over pgx
    hand-written   BEGIN, INSERT claim, UPDATE, COMMIT, each with a round trip
    no claim       only the UPDATE

The report also has a reference, and each style's ratio to it. On PostgreSQL the reference is pgbench, if it is installed, with the same four statements: one by one, and in one pipeline. On other databases it is a loop of prepared statements. The reference always gets new messages, which change one row of many. After each measurement the command checks that every message took effect once.

With --prune, messages come at a steady rate. They are measured in turns, without pruning and while four workers delete expired claims.

The names of the bench's schemas (PostgreSQL) or tables begin with yekbar_bench. They are dropped before and after the bench.

Examples:

    yekbar bench --database postgres://me:secret@127.0.0.1:5432/shop --style ordinary,single --clients 8
    yekbar bench --database mysql://me:secret@127.0.0.1/shop --duplicates 10 --json
    export YEKBAR_DATABASE=postgres://me:secret@127.0.0.1:5432/shop
    yekbar bench --style ordinary --clients 8 --claims 20000000
    yekbar bench --prune 5000000 --time 15s

Exit status:

    0    done
    2    wrong flags; nothing was done
    4    the database can't be reached, or refused
    130  interrupted`
}

// Run measures the styles and prints the report.
func (c *benchCommand) Run(p *program) error {
	d, err := database.Parse(c.Database)
	if err != nil {
		return &statusError{exitUsage, fmt.Errorf("--database: %w", err)}
	}
	measure, err := c.measurement(d, p.stderr)
	if err != nil {
		return &statusError{exitUsage, err}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	report, err := measure(ctx)
	switch {
	case ctx.Err() != nil:
		return &statusError{exitInterrupted, errors.New("interrupted; the bench has dropped its tables")}
	case err != nil:
		return d.Clean(fmt.Errorf("%s: %w", d, err))
	case c.JSON:
		e := json.NewEncoder(p.stdout)
		e.SetIndent("", "  ")
		return e.Encode(report)
	}
	return report.Markdown(p.stdout)
}

// A benchReport is a *bench.Report or a *bench.PruneReport.
type benchReport interface{ Markdown(io.Writer) error }

// measurement returns the function that measures what the flags ask for.
func (c *benchCommand) measurement(d *database.Database, log io.Writer) (func(context.Context) (benchReport, error), error) {
	if c.Prune != 0 {
		config := bench.PruneConfig{Claims: c.Prune, Rate: c.Rate, Instances: pruners, Rounds: c.Rounds, Time: c.Time, Log: log}
		if d.Dialect != sqlstore.PostgreSQL {
			return nil, fmt.Errorf("--prune requires PostgreSQL, not %s", d)
		}
		return func(ctx context.Context) (benchReport, error) { return bench.Prune(ctx, d, config) }, config.Validate()
	}
	config := bench.Config{
		Styles: c.Style, Clients: c.Clients, Rounds: c.Rounds, Time: c.Time, Log: log,
		Load: bench.Load{Duplicates: c.Duplicates, Failing: c.Failing, Lines: c.Lines, Hot: c.Hot, Ordered: c.OrderedIDs}, Claims: c.Claims,
	}
	return func(ctx context.Context) (benchReport, error) { return bench.Run(ctx, d, config) }, config.Validate(d)
}
