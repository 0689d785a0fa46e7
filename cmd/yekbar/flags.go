package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// exitStatuses ends the help text of each operator's command.
const exitStatuses = `Exit status:

    0    done
    2    wrong flags; nothing was changed
    3    done in part; what was not done is reported
    4    the database can't be reached, or refused
    5    no such consumer, message or claim; nothing was changed
    130  interrupted`

// databaseFlags say which database has Yekbar's tables, and what they are called.
type databaseFlags struct {
	Database string `env:"YEKBAR_DATABASE" placeholder:"URL" help:"The database: sqlite:PATH, postgres://USER:PASSWORD@HOST:PORT/DB or mysql://USER:PASSWORD@HOST:PORT/DB. Other users of this machine can see a password in a flag, but not in the variable."`
	Schema   string `env:"YEKBAR_SCHEMA" placeholder:"NAME" help:"PostgreSQL: the schema that has Yekbar's tables. Default: yekbar."`
	Prefix   string `env:"YEKBAR_PREFIX" placeholder:"NAME" help:"MariaDB, MySQL and SQLite: how the names of Yekbar's tables begin. At most 46 characters, on MySQL 40. Default: yekbar_."`

	LockWait time.Duration `default:"30s" placeholder:"TIME" help:"Give up after waiting this long for another session's lock; 0 never gives up. SQLite always waits 30s. Default: ${default}."`

	outlastsOutages bool // the command goes on if the database goes silent
}

func (f *databaseFlags) names() schema.Names {
	return schema.Names{Schema: f.Schema, Prefix: f.Prefix}
}

// parse checks the flags. It doesn't connect.
func (f *databaseFlags) parse() (*database.Database, error) {
	if f.Database == "" {
		return nil, errors.New("which database? Use --database URL, or set YEKBAR_DATABASE to " + database.Forms)
	}
	d, err := database.Parse(f.Database)
	if err != nil {
		return nil, fmt.Errorf("--database: %w", err)
	}
	var errs []error
	postgres := d.Dialect == sqlstore.PostgreSQL
	if postgres && f.Prefix != "" {
		errs = append(errs, errors.New("--prefix (or YEKBAR_PREFIX) does not apply to PostgreSQL; use --schema"))
	}
	if !postgres && f.Schema != "" {
		errs = append(errs, errors.New("--schema (or YEKBAR_SCHEMA) applies to PostgreSQL only; use --prefix"))
	}
	errs = append(errs, f.names().Validate(d.Dialect))
	return d, errors.Join(errs...)
}

// repeated returns these flags for a command that the program prints, so that the
// command reaches the same tables. It has URL in place of the database's URL,
// which may contain a password.
func (f *databaseFlags) repeated() string {
	s := ""
	if os.Getenv("YEKBAR_DATABASE") != f.Database {
		s = " --database URL"
	}
	if f.Schema != os.Getenv("YEKBAR_SCHEMA") {
		s += " --schema " + words.ShellQuote(f.Schema)
	}
	if f.Prefix != os.Getenv("YEKBAR_PREFIX") {
		s += " --prefix " + words.ShellQuote(f.Prefix)
	}
	return s
}

type jsonFlag struct {
	JSON bool `name:"json" help:"Print one JSON object on one line."`
}

// pageFlags select a part of a long list.
type pageFlags struct {
	After int64 `placeholder:"N" help:"Continue after this position. A list that has more prints the next command."`
	Limit int   `default:"50" placeholder:"N" help:"Print at most N, up to 10000. Default: ${default}."`
}

// actorFlags say who makes a change, and why.
type actorFlags struct {
	By     string `env:"YEKBAR_BY" placeholder:"NAME" help:"Your name, for the audit log. Default: your login name."`
	Reason string `required:"" placeholder:"TEXT" help:"Why you do this, for the audit log."`
}

func (f actorFlags) actor() (yekbar.Actor, error) {
	a := yekbar.Actor{Name: actorName(f.By), Reason: f.Reason}
	if a.Validate() != nil {
		return a, operate.Refused("the audit log needs your name and a reason: --by NAME --reason TEXT")
	}
	return a, nil
}

// actorName returns the name for the audit log, or "" if it finds none. by is the flag --by.
func actorName(by string) string {
	// After sudo, "root" would not say which person it was.
	if name := cmp.Or(by, os.Getenv("SUDO_USER")); name != "" {
		return name
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}
