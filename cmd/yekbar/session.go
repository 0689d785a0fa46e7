package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/adopt"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operate"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A session is one command's connection to the database.
type session struct {
	*operate.Operator
	database *database.Database
	store    *sqlstore.Store
	names    schema.Names
}

// withSession connects to the database, checks the version of its tables and calls
// do. It returns do's error with the exit status that the help texts promise.
func (f *databaseFlags) withSession(p *program, json bool, do func(ctx context.Context, s *session) error) error {
	d, err := f.parse()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	if d.File != "" {
		// SQLite would create a missing file.
		if _, err := os.Stat(d.File); err != nil {
			return &statusError{exitFailed, fmt.Errorf("%s: %w; is the path right?", d, err)}
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	locks := d.WatchLocks(ctx, f.LockWait, p.say)
	db := d.Open(nil)
	defer db.Close()
	dialect := schema.Dialect(d.Dialect.String())
	store := sqlstore.New(db, d.Dialect, sqlstore.Config{Schema: f.Schema, Prefix: f.Prefix})
	s := &session{database: d, store: store, names: f.names(), Operator: &operate.Operator{
		Store: store, Out: p.stdout, Notes: p.stderr, Columns: terminal.Columns(p.stdout), Raw: terminal.Raw(p.stdout), JSON: json, Flags: f.repeated(),
		Now: func(ctx context.Context) (time.Time, error) { return database.Now(ctx, db, dialect) },
		CountApplied: func(ctx context.Context, consumer string, before time.Time) (int64, error) {
			return database.CountApplied(ctx, db, dialect, f.names(), consumer, before)
		},
		FormerNames: func(ctx context.Context, consumer string) ([]string, error) {
			return database.FormerNames(ctx, db, dialect, f.names(), consumer)
		},
	}}
	err = s.checkTables(ctx, db)
	if err == nil {
		err = s.explain(ctx, db, do(ctx, s))
	}
	return s.withStatus(ctx, locks.Close(err))
}

// checkTables makes sure that the server answers and that this release can use the
// tables.
func (s *session) checkTables(ctx context.Context, db *sql.DB) error {
	ctx, cancel := context.WithTimeout(ctx, database.FirstAnswer)
	defer cancel()
	if err := database.Reach(ctx, db); err != nil {
		return err
	}
	dialect := schema.Dialect(s.database.Dialect.String())
	have, want, err := s.store.SchemaVersion(ctx)
	switch {
	case err != nil:
		return database.Denied(ctx, err, db, dialect, s.names)
	case have == 0 && dialect == schema.MariaDB:
		return errors.New("this user sees none of Yekbar's tables: run yekbar migrate, name the tables with --prefix, or grant the user rights to them")
	case have == 0 && dialect == schema.SQLite:
		return errors.New("the tables of Yekbar are missing: run yekbar migrate, or name the tables with --prefix")
	case have == 0:
		return errors.New("the tables of Yekbar are missing: run yekbar migrate, or name their schema with --schema")
	case have < want:
		return fmt.Errorf("the tables have version %d, and this program needs version %d: run yekbar migrate", have, want)
	}
	return checkCompatible(ctx, db, dialect, s.names, have)
}

// checkCompatible refuses tables that need a newer release: writing to them could
// damage them.
func checkCompatible(ctx context.Context, db *sql.DB, d schema.Dialect, names schema.Names, have int) error {
	if have <= schema.Version {
		return nil
	}
	var oldest int
	if err := db.QueryRowContext(ctx, "SELECT min_compatible FROM "+names.Table(d, schema.SchemaVersion)).Scan(&oldest); err != nil {
		return fmt.Errorf("ask which releases can use the tables: %w", err)
	}
	return schema.CheckVersion(have, oldest)
}

// explain adds to an error about Yekbar's tables how to repair them.
// checkTables has found the right version, so that yekbar migrate would do
// nothing.
func (s *session) explain(ctx context.Context, db *sql.DB, err error) error {
	var oldInbox *adopt.ReadError
	switch {
	case errors.As(err, &oldInbox): // about the table that is imported, not about Yekbar's
		return err
	case errors.Is(err, yekbar.ErrSchema):
		return fmt.Errorf("the tables have the right version, but are damaged; yekbar doctor says what is missing and how to create it: %w", database.Cause(err))
	}
	return database.Denied(ctx, err, db, schema.Dialect(s.database.Dialect.String()), s.names)
}

// withStatus gives an error its exit status.
func (s *session) withStatus(ctx context.Context, err error) error {
	var missing *operate.NotFoundError
	var part *operate.PartError
	var usage *operate.UsageError
	var own *statusError
	switch {
	case err == nil, errors.As(err, &own):
		return err
	case errors.As(err, &usage):
		return &statusError{exitUsage, err}
	case errors.As(err, &missing):
		return &statusError{exitMissing, err}
	case errors.As(err, &part):
		return &statusError{exitInput, err}
	case ctx.Err() != nil:
		return &statusError{exitInterrupted, fmt.Errorf("interrupted: %w", err)}
	}
	return s.database.Clean(fmt.Errorf("%s: %w", s.database, err))
}
