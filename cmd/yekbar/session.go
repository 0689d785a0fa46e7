package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/adopt"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operate"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A session is one command's connection to the database.
type session struct {
	*operate.Operator
	database *database.Database
	store    *sqlstore.Store
	admin    dbadmin.DB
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
	store := sqlstore.New(db, d.Dialect, sqlstore.Config{Schema: f.Schema, Prefix: f.Prefix})
	admin, _ := dbadmin.Of(store) // a sqlstore has one
	s := &session{database: d, store: store, admin: admin, names: f.names(), Operator: &operate.Operator{
		Store: store, Out: p.stdout, Notes: p.stderr, Columns: terminal.Columns(p.stdout), Raw: terminal.Raw(p.stdout), JSON: json, Flags: f.repeated(),
		Now: admin.Now, CountApplied: admin.CountApplied, FormerNames: admin.FormerNames,
	}}
	err = admin.CheckTables(ctx, store)
	if err == nil {
		err = s.explain(ctx, do(ctx, s))
	}
	return s.withStatus(ctx, locks.Close(err))
}

// explain adds to an error about Yekbar's tables how to repair them.
func (s *session) explain(ctx context.Context, err error) error {
	var oldInbox *adopt.ReadError
	if errors.As(err, &oldInbox) { // about the table that is imported, not about Yekbar's
		return err
	}
	return s.admin.Explain(ctx, err)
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
