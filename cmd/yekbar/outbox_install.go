package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

type outboxInstallCommand struct {
	databaseFlags
	Print bool `help:"Print the SQL instead of running it, for the clients mariadb, mysql and sqlite3. This doesn't connect."`
}

// Help returns what --help prints below the summary.
func (outboxInstallCommand) Help() string {
	return `Run it after yekbar migrate, any number of times. It creates what is missing, and prints the statement that adds a message.

    MariaDB, MySQL  two procedures; this needs the right CREATE ROUTINE
    SQLite          two views with triggers
    PostgreSQL      nothing: yekbar migrate creates the functions

MariaDB, MySQL: writers must keep the strict sql_mode, or the server cuts or replaces invalid text. Dump with --routines, or install again after a restore. Migrating down leaves the procedures.

Vitess: run this directly on each shard's MySQL. A CALL can't be prepared. A writer that may reach a second shard must set transaction_mode to SINGLE.

SQLite: the database must be in UTF-8. Some versions, such as 3.40, refuse the statement if trusted_schema is off.

PostgreSQL: in a database that is not in UTF-8, text beyond ASCII is stored as base64. Relays publish the original text.

The caller needs these rights:

    -- PostgreSQL
    GRANT USAGE ON SCHEMA yekbar TO shop;
    GRANT INSERT ON yekbar.outbox_messages TO shop;
    -- MariaDB, MySQL; the last one only for "ordered"
    GRANT EXECUTE ON PROCEDURE yekbar_outbox_add TO shop;
    GRANT EXECUTE ON PROCEDURE yekbar_outbox_add_bytes TO shop;
    GRANT INSERT ON yekbar_outbox_messages TO shop;
    GRANT SELECT, INSERT, UPDATE, DELETE ON yekbar_outbox_locks TO shop;

yekbar find shows no cause for a message that was added with SQL. A Go program can install with sqlstore.Store.InstallOutboxSQL.

Examples:

    yekbar outbox install --database mysql://me:secret@127.0.0.1:3306/shop
    yekbar outbox install --database mysql://127.0.0.1/shop --print > add.sql

` + exitStatuses
}

// howToAdd has the statement that adds a message. %s is the name of the routine or view.
var howToAdd = map[schema.Dialect]string{
	schema.PostgreSQL: "SELECT %s",
	schema.MariaDB:    "CALL %s",
	schema.SQLite:     "INSERT INTO %s VALUES ",
}

// Run installs the routines, or prints their SQL.
func (c *outboxInstallCommand) Run(p *program) error {
	if c.Print {
		return c.print(p)
	}
	return c.withSession(p, false, func(ctx context.Context, s *session) error {
		err := s.store.InstallOutboxSQL(ctx)
		if dbadmin.IsDenied(err) { // not wrapped, because the session would ask for rights to the tables
			return errors.New("this user lacks the right CREATE ROUTINE; grant it, or have another user run the SQL that yekbar outbox install --print prints: " + fmt.Sprint(sqlerror.Cause(err)))
		} else if err != nil {
			return err
		}
		d := s.admin.Dialect
		name := s.names.Bare(d, "outbox_add") // SQLite allows no schema in a trigger
		if d == schema.PostgreSQL {
			name = s.names.Table(d, name)
		}
		add := fmt.Sprintf(howToAdd[d], name)
		_, err = fmt.Fprintf(p.stdout, "%s: SQL can add messages to the outbox:\n\n    %s('topic', 'ordering key', 'payload', NULL);\n", s.database, add)
		return err
	})
}

func (c *outboxInstallCommand) print(p *program) error {
	d, err := c.parse()
	if err != nil {
		return &statusError{exitUsage, err}
	}
	dialect := d.Dialect
	statements, err := schema.OutboxStatements(dialect, c.names())
	if err != nil {
		return err
	}
	text := strings.Join(statements, ";\n\n") + ";\n"
	switch dialect {
	case schema.PostgreSQL:
		text = "-- PostgreSQL needs nothing more: yekbar migrate --print has its functions.\n"
	case schema.MariaDB: // the client would end a procedure at its first semicolon
		text = "DELIMITER //\n\n" + strings.Join(statements, "//\n\n") + "//\n\nDELIMITER ;\n"
	}
	_, err = fmt.Fprint(terminal.Raw(p.stdout), text)
	return err
}
