package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Forms lists the URLs that Parse accepts, for error messages.
const Forms = "sqlite:PATH, postgres://USER:PASSWORD@HOST:PORT/DATABASE or mysql://USER:PASSWORD@HOST:PORT/DATABASE"

// Pooled is the query mode for connections that may go through PgBouncer. It
// uses no prepared statements: the next transaction may run in another session,
// which doesn't have them.
const Pooled = pgx.QueryExecModeExec

// A Database is the database that a URL names. It connects when a pool is first
// used.
type Database struct {
	Dialect sqlstore.Dialect
	// File is the path of an SQLite database; "" for a server.
	File string

	kind           string
	url            *brokerurl.URL // nil for SQLite
	connector      driver.Connector
	address        string // see Address
	user, password string // see User
	// through returns a connector that uses another way to dial; nil for SQLite.
	through func(dial dialFunc) (driver.Connector, error)
	// session is the application_name of this program's PostgreSQL sessions.
	session string
	// lockLimited returns a connector whose sessions stop waiting for a lock after
	// limit; nil if the server has no such setting.
	lockLimited func(limit time.Duration) driver.Connector
	// onSilence ends the context of UntilSilent; it may be nil.
	onSilence context.CancelCauseFunc
}

// A dialFunc connects to an address.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Parse reads a URL. It doesn't connect. Its errors don't contain the password.
func Parse(raw string) (*Database, error) {
	scheme, rest, ok := strings.Cut(raw, ":")
	if !ok {
		return nil, fmt.Errorf("not a database URL: it has no scheme (for a file, write sqlite:PATH); use %s", Forms)
	}
	switch strings.ToLower(scheme) {
	case "sqlite":
		return parseSQLite(rest)
	case "postgres", "postgresql":
		return parsePostgreSQL(raw)
	case "mysql", "mariadb":
		return parseMariaDB(raw)
	}
	if !strings.HasPrefix(rest, "//") || strings.ContainsAny(scheme, "= @") {
		// This is no URL, so the text before the colon may have a part of a password.
		return nil, fmt.Errorf("not a database URL; use %s", Forms)
	}
	return nil, fmt.Errorf("unknown kind of database %q; use %s", scheme, Forms)
}

// String names the database, without its password.
func (d *Database) String() string {
	if d.url == nil {
		return d.kind + " " + d.File
	}
	return d.kind + " " + d.url.Name()
}

// Kind is "SQLite", "PostgreSQL" or "MariaDB".
func (d *Database) Kind() string { return d.kind }

// Clean removes the password from err's text.
func (d *Database) Clean(err error) error { return d.url.Clean(err) }

// Open returns a guarded pool (see sqlstore.Guard), which connects when it is first
// used. wrap can put a connector between the guard and the driver; it may be nil.
func (d *Database) Open(wrap func(driver.Connector) driver.Connector) *sql.DB {
	c := d.connector
	if wrap != nil {
		c = wrap(c)
	}
	db := sql.OpenDB(sqlstore.Guard(c))
	if d.Dialect == sqlstore.SQLite {
		db.SetMaxOpenConns(1) // SQLite lets one connection write at a time
	}
	return db
}

// Plain returns a pool without a guard, which connects when it is first used.
func (d *Database) Plain() *sql.DB { return sql.OpenDB(d.connector) }

// Pool returns a pgx pool, which connects when it is first used. The dialect
// must be PostgreSQL. If the URL has a default_query_exec_mode, it overrides
// mode.
func (d *Database) Pool(ctx context.Context, mode pgx.QueryExecMode) (*pgxpool.Pool, error) {
	c, err := configPostgreSQL(d.url, mode)
	if err != nil {
		return nil, d.Clean(fmt.Errorf("%s %w", d.kind, err))
	}
	d.watchPostgreSQL(c.ConnConfig)
	pgxstore.Guard(c) // for its time limits
	p, err := pgxpool.NewWithConfig(ctx, c)
	return p, d.Clean(err)
}

// User returns the user and the password, wherever the URL has said that they are. It is for
// the URLs of other programs, which don't know Yekbar's options.
func (d *Database) User() *url.Userinfo {
	if d.password == "" {
		return url.User(d.user)
	}
	return url.UserPassword(d.user, d.password)
}

// Address returns the HOST:PORT that all connections go to. It returns "" for a
// file, for a socket in the file system, and for a URL with several servers.
func (d *Database) Address() string { return d.address }

// Through makes the connections of pools that are opened later go to another
// address, which must forward them to the database. TLS certificates are still
// checked against the URL's host name.
func (d *Database) Through(address string) error {
	if d.address == "" {
		return fmt.Errorf("%s has no single network address, so its connections can't be redirected", d)
	}
	connector, err := d.through(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	})
	if err != nil {
		return d.Clean(fmt.Errorf("%s: %w", d, err))
	}
	d.connector = connector
	return nil
}
