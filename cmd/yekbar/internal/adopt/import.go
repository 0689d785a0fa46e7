package adopt

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// An Import turns an inbox into the claims of a consumer, and prints the result.
type Import struct {
	Operator *operate.Operator
	Out      *terminal.Printer
	Database *database.Database
	Store    *sqlstore.Store
	Names    schema.Names

	Table    Table
	File     string    // read the rows from this file instead; "-": from Stdin
	Stdin    io.Reader // for File
	Consumer string
	New      bool // the consumer needs no registration yet
	DryRun   bool // count the claims instead of making them
	Batch    int  // rows in one transaction
}

type importJSON struct {
	Action   string        `json:"action"`
	Consumer string        `json:"consumer"`
	By       string        `json:"by"`
	Reason   string        `json:"reason"`
	Read     int           `json:"read"`
	New      int           `json:"new"`
	Old      int           `json:"old"`
	Refused  []refusedJSON `json:"refused"`
	DryRun   bool          `json:"dry_run,omitempty"`
}

type refusedJSON struct {
	Why   string `json:"why"`
	Rows  int    `json:"rows"`
	First string `json:"first"`
}

// Run imports the rows. It can be repeated after an error.
func (i *Import) Run(ctx context.Context, by yekbar.Actor) error {
	consumer, err := i.Operator.Known(ctx, i.Consumer)
	var missing *operate.Error
	switch {
	case errors.As(err, &missing) && !i.New:
		return missing.Then(" To import before its first worker starts, add ", operate.Option("new"))
	case err != nil && missing == nil:
		return err
	}
	db, dialect, err := i.open(ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	table := &i.Table
	if err := table.Check(ctx, db, dialect); err != nil {
		return err
	}
	notes, err := i.scopeNote(ctx)
	if err != nil {
		return err
	}
	for _, note := range append(notes, table.notes...) {
		i.Out.Note("note: %s", words.Safe(note))
	}
	if err := i.Out.Err(); err != nil { // nobody has seen the notes
		return err
	}
	config := Config[*sql.Tx]{
		Consumer: i.Consumer, Batch: i.Batch, Watermark: consumer.Watermark, SetTimes: SetTimes(i.Database.Dialect, i.Names), Progress: i.progress,
	}
	if i.DryRun {
		config.TrialClaim = i.Store.Claim
	} else if err := database.BackendOf(i.Store).Record(ctx, yekbar.AuditEntry{Action: audit.Import, Consumer: i.Consumer, By: by, Detail: []byte("from " + table.Name)}); err != nil {
		return err
	}
	report, err := Run(ctx, i.Store, i.remembering(ctx, table.Rows(ctx, db, dialect)), config)
	if err != nil && report.Read == 0 {
		return err
	}
	i.print(report, by)
	if err == nil && table.Loaded {
		i.showClaims(report.First)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the import stopped at row %d. The claims made so far stay: remove the cause and run it again: %w", report.Read, err)
	case report.RefusedRows() > 0:
		return operate.Partly("%d of %d rows were refused", report.RefusedRows(), report.Read)
	}
	return nil
}

// open returns the database that has the rows.
func (i *Import) open(ctx context.Context) (*sql.DB, schema.Dialect, error) {
	if i.File == "" {
		// Not the store's pool: for SQLite it has only one connection, and Run
		// needs that for the claims while rows are read.
		return i.Database.Open(nil), i.Database.Dialect, nil
	}
	file := i.Stdin
	if i.File != "-" {
		f, err := os.Open(i.File)
		if err != nil {
			return nil, "", operate.Refused("--file: %v", err)
		}
		defer f.Close()
		file = f
	}
	db, err := i.Table.Load(ctx, file)
	switch {
	case ctx.Err() != nil:
		return nil, "", ctx.Err()
	case err != nil:
		return nil, "", operate.Refused("--file %s: %v", i.File, err)
	}
	return db, schema.SQLite, nil
}

// progress prints a line for every 100 batches.
func (i *Import) progress(r Report) {
	if every := 100 * i.Batch; r.Read/every != (r.Read-i.Batch)/every {
		// If standard error is gone, the import goes on.
		_, _ = fmt.Fprintf(i.Out.Notes, "%d rows read, %d new claims\n", r.Read, r.New)
	}
}

func (i *Import) print(r Report, by yekbar.Actor) {
	j := importJSON{audit.Import, i.Consumer, by.Name, by.Reason, r.Read, r.New, r.Old, []refusedJSON{}, i.DryRun}
	for why, f := range r.Refused {
		j.Refused = append(j.Refused, refusedJSON{why, f.Rows, f.First})
	}
	slices.SortFunc(j.Refused, func(a, b refusedJSON) int { return cmp.Or(b.Rows-a.Rows, cmp.Compare(a.Why, b.Why)) })
	if i.Out.Object(j) {
		return
	}
	trial := ""
	if i.DryRun {
		trial = "; this was a dry run, and nothing was claimed"
	}
	i.Out.Say("%s read: %d new, %d claimed before, %d refused%s", words.Plural(r.Read, "row", "rows"), r.New, r.Old, r.RefusedRows(), trial)
	for _, f := range j.Refused {
		i.Out.Say("    refused %d: %s; the first one: %s", f.Rows, words.Safe(f.Why), words.Safe(f.First))
	}
}

// showClaims lets the person check a file's IDs. No rule can find a prefix that a tool has added,
// or zeros that a spreadsheet has dropped.
func (i *Import) showClaims(first []string) {
	if len(first) == 0 {
		return
	}

	shown := make([]string, len(first))
	for n, claim := range first {
		_, source, id := yekbar.SplitIdentity(claim)
		shown[n] = fmt.Sprintf("%.200q", id)
		if source != "" {
			shown[n] += fmt.Sprintf(" from %.200q", source)
		}
	}
	i.Out.Note("note: the first claims are %s. Check that the messages have exactly these IDs", words.Safe(strings.Join(shown, ", ")))
}
