package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/adopt"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

type importCommand struct {
	databaseFlags
	jsonFlag
	actorFlags
	Table          string   `xor:"rows" placeholder:"NAME" help:"The old inbox: a table or view in the same database, NAME or SCHEMA.NAME."`
	File           string   `xor:"rows" placeholder:"FILE" help:"Instead of --table: the old inbox as JSON, or as CSV with a line that names the columns; may be compressed with gzip. - reads standard input."`
	Columns        []string `placeholder:"NAME" help:"The names of all columns, for a CSV file or a list of IDs without a line that names them."`
	Encoding       string   `placeholder:"NAME" help:"The file's encoding, such as windows-1252, if its IDs have letters that are not ASCII. Default: UTF-8, or UTF-16 with a byte-order mark."`
	IDColumn       string   `required:"" name:"id-column" placeholder:"NAME" help:"The column with the message's ID."`
	IDCase         string   `name:"id-case" placeholder:"CASE" help:"lower: the messages have the IDs in lower case; keep: as they are here. Default: keep, but a file with UUIDs in capitals needs the flag."`
	AsIs           bool     `help:"Take IDs and the consumer's name as they are written, also if they look doubtful."`
	SourceColumn   string   `placeholder:"NAME" help:"The column with the message's CloudEvents source, or the source that Config.ID returns. Default: messages have none."`
	TimeColumn     string   `placeholder:"NAME" help:"The column with the time of processing; a time without a zone is UTC. Rows without a time are refused. Default: the claims get the time of the import, and are kept for a whole retention."`
	TimeUnit       string   `placeholder:"UNIT" help:"If the times are numbers: s, ms or us since 1970."`
	DateOrder      string   `placeholder:"ORDER" help:"dmy, mdy or ymd, if no row shows whether 03/04/2026 is in March or in April."`
	Untimed        bool     `help:"Rows without a time were processed, too."`
	Unsent         bool     `help:"Also import messages whose handler sent other messages that the old library still has to deliver. Those other messages are lost."`
	DoneColumn     string   `placeholder:"NAME" help:"The column that says whether the message was processed. Rows without --done-value are refused. Default: every row was processed."`
	DoneValue      string   `placeholder:"TEXT" help:"What --done-column has if the message was processed, such as Handled. Case is ignored; true, t, yes and 1 are equal."`
	ConsumerColumn string   `placeholder:"NAME" help:"The column with the consumer's name. Rows of other consumers are ignored. Default: the table has one consumer."`
	ConsumerValue  string   `placeholder:"TEXT" help:"What --consumer-column has for this consumer. Default: the name in --consumer."`
	Consumer       string   `required:"" placeholder:"NAME" help:"The consumer that gets the claims."`
	New            bool     `help:"The consumer has no worker yet."`
	DryRun         bool     `help:"Print how many rows would be claimed and refused, and claim none."`
	Batch          int      `default:"200" placeholder:"N" help:"Rows in one transaction, up to 300. Default: ${default}."`
}

// Help returns what --help prints below the summary.
func (importCommand) Help() string {
	return `After you move a consumer to Yekbar, the broker may still deliver messages that the old consumer has processed. This command makes a claim for each of them, so that they are not applied again.

    1. Stop the old consumer.
    2. Run yekbar import, first with --dry-run.
    3. Start the first worker.

You can run the command again at any time, also after an error. It doesn't change existing claims.

If the old inbox is in another database, export its table as CSV or JSON and use --file. The flags then name the columns of the file. Load an SQL dump into this database first, with psql, mysql or sqlite3.

Times may be written as databases and spreadsheets do: 20.12.2026 10:15, 12/20/26 3:15 PM or 20 Dec 2026. All rows together decide which number is the day; with dots it is the first, unless a row shows otherwise. Times before 1980 are refused. Notes on standard error say how values were read, and which rows were ignored.

CSV may have commas, semicolons, tabs or bars, a title above the names of the columns, and empty rows. It may also be a table that psql or mysql prints. Spaces before a value are ignored. A value that contains a quote must be in quotes itself. For a list with one ID on each line, use --columns id --id-column id. Without --as-is, the case of the consumer's name is ignored.

An ID is never repaired. A file with doubtful IDs is refused, and nothing is claimed: IDs in quotes or with a comma at the end, numbers such as 1,001 or 1001.0, or a row of totals. If the messages really have such IDs, add --as-is.

The command can't notice every wrong ID: a spreadsheet turns 007 into 7 and 3-4 into a date, and keys of Redis often have a prefix. So it shows the first claims of a file. Compare them with your messages, after --dry-run.

A file may have any number of rows. The limits are 64 MiB for a row, 1000 columns, and 64 KiB for a value that the flags ask for.

A row becomes the claim that Yekbar would make for the message: its ID, or 'SOURCE ID' if it has a CloudEvents source. It has no scope. A worker refuses to go on if its first message has a scope, or differs from the rows in having a source.

A message that gets a claim is never applied. So only rows whose message was processed may become claims. The command refuses and counts rows

    without a time in --time-column, or with one that can't be read,
    without --done-value in --done-column,
    without an ID, or with one that is not UTF-8 (for binary UUIDs, import a
    view that has them as text),
    with an ID that a spreadsheet has shortened, such as 1.23457E+17,
    with white space around the ID,
    that are older than the consumer's watermark,
    whose message is parked or dead in Yekbar.

Flags for the tables of other libraries, with the names from their migrations:

    MassTransit    --table InboxState --id-column MessageId --time-column Consumed \
                   --consumer-column ConsumerId --consumer-value UUID
    NServiceBus    --table OutboxData --id-column MessageId --time-column DispatchedAt
    Wolverine      --table wolverine_incoming_envelopes --id-column id \
                   --done-column status --done-value Handled
    Eventuate      --table received_messages --id-column message_id --time-column creation_time \
                   --time-unit ms --consumer-column consumer_id
    CAP            import a view: the message's ID is cap-msg-id in the JSON of Content,
                   and StatusName is Succeeded if the message was processed

The table is read with one query, in one snapshot. --dry-run reads all of it, too.

JSON: action, consumer, by, reason, read, new, old, refused[]{why, rows, first}; with --dry-run also dry_run.

Examples:

    yekbar import --table inbox --id-column message_id --time-column processed_at \
        --consumer inventory --new --reason 'move to Yekbar' --dry-run
    yekbar import --file inbox.csv --id-column MessageId --time-column Consumed \
        --consumer inventory --new --reason 'move to Yekbar'
    yekbar import --table app.processed --id-column id --source-column producer \
        --consumer-column handler --consumer inventory --reason 'move to Yekbar'

` + exitStatuses
}

// Run imports the inbox.
func (c *importCommand) Run(p *program) error {
	if c.Table == "" && c.File == "" {
		return &statusError{exitUsage, errors.New("where is the old inbox? Use --table NAME or --file FILE")}
	}
	return c.withSession(p, c.JSON, func(ctx context.Context, s *session) error {
		actor, err := c.actor()
		if err != nil {
			return err
		}
		if err := c.check(); err != nil {
			return err
		}
		i := adopt.Import{
			Operator: s.Operator, Out: s.out, Database: s.database, Store: s.store, Names: s.names,
			Table: adopt.Table{
				Name: cmp.Or(c.Table, c.File), Loaded: c.File != "", Columns: c.Columns, Encoding: c.Encoding, AsIs: c.AsIs, ID: c.IDColumn, IDCase: c.IDCase, Source: c.SourceColumn,
				Time: c.TimeColumn, Unit: c.TimeUnit, Order: c.DateOrder, Untimed: c.Untimed, Unsent: c.Unsent,
				Consumer: c.ConsumerColumn, ConsumerValue: cmp.Or(c.ConsumerValue, c.Consumer), Done: c.DoneColumn, DoneValue: c.DoneValue,
			},
			File: c.File, Stdin: p.stdin, Consumer: c.Consumer, New: c.New, DryRun: c.DryRun, Batch: c.Batch,
		}
		return i.Run(ctx, actor)
	})
}

// check checks the flags that only this command has.
func (c *importCommand) check() error {
	var problem string
	switch {
	case c.Batch < 1 || c.Batch > 300: // SQLite before 3.32 takes 999 parameters, and a row needs up to 3
		problem = fmt.Sprintf("--batch is %d: use 1 to 300", c.Batch)
	case c.ConsumerValue != "" && c.ConsumerColumn == "":
		problem = "--consumer-value requires --consumer-column"
	case (c.DoneValue == "") != (c.DoneColumn == ""):
		problem = "--done-column and --done-value require each other"
	case (c.TimeUnit != "" || c.Untimed) && c.TimeColumn == "":
		problem = "--time-unit and --untimed require --time-column"
	case c.IDCase != "" && c.IDCase != "lower" && c.IDCase != "keep":
		problem = fmt.Sprintf("--id-case is %q: use lower or keep", c.IDCase)
	case c.TimeUnit != "" && !slices.Contains(adopt.Units, c.TimeUnit):
		problem = fmt.Sprintf("--time-unit is %q: use s, ms or us", c.TimeUnit)
	case c.DateOrder != "" && !slices.Contains(adopt.Orders, c.DateOrder):
		problem = fmt.Sprintf("--date-order is %q: use dmy, mdy or ymd", c.DateOrder)
	case c.DateOrder != "" && (c.TimeColumn == "" || c.TimeUnit != ""):
		problem = "--date-order requires --time-column, and excludes --time-unit"
	case c.Columns != nil && c.File == "":
		problem = "--columns requires --file"
	default:
		return nil
	}
	return operate.Refused("%s", problem)
}
