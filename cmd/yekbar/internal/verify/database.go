package verify

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A server is the database server. Each trial creates a database on it.
type server struct {
	*database.Database
	dialectSQL
	url url.URL
}

func parseServer(raw string) (*server, error) {
	d, err := database.Parse(raw)
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(raw)
	if err != nil || d.Address() == "" || u.Query().Has("dbname") || u.Query().Has("database") {
		return nil, errors.New("verify needs one server that it reaches over TCP: use postgres://USER:PASSWORD@HOST:PORT/DATABASE or mysql://USER:PASSWORD@HOST:PORT/DATABASE")
	}
	u.Host = d.Address()
	if d.Dialect == schema.PostgreSQL {
		return &server{d, postgreSQL, *u}, nil
	}
	return &server{d, mariaDB, *u}, nil
}

func (s *server) exec(ctx context.Context, text string) error {
	db := s.Plain()
	defer db.Close()
	_, err := db.ExecContext(ctx, text)
	return err
}

// A scratch is the database of one trial.
type scratch struct {
	*sql.DB
	server *server
	name   string
	names  names // of the objects that the setup has made
}

// create creates a database. The caller must drop it.
func (s *server) create(ctx context.Context, name string) (*scratch, error) {
	u := s.url
	u.Path = "/" + name
	if s.dialect == schema.MariaDB {
		// Values.Encode would move settings behind the password, where they are refused.
		u.RawQuery += "&multiStatements=true"
	}
	d, err := database.Parse(u.String())
	if err != nil {
		return nil, err
	}
	if err := s.exec(ctx, "CREATE DATABASE "+name); dbadmin.IsDenied(err) {
		return nil, fmt.Errorf("%s: can't create a database; the user needs that right: %w", s.Database, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: can't create a database; the server must run, and accept this user's writes: %w", s.Database, err)
	}
	return &scratch{DB: d.Plain(), server: s, name: name}, nil
}

func (d *scratch) drop(ctx context.Context) error {
	d.Close()
	if err := d.server.exec(ctx, fmt.Sprintf(d.server.dropDatabase, d.name)); err != nil {
		return fmt.Errorf("can't drop the database %s; drop it by hand: %w", d.name, err)
	}
	return nil
}

// workerURL returns the database's URL without TLS, which the proxy can't read.
func (d *scratch) workerURL() string {
	u := d.server.url
	// A password from PGPASSWORD stays out of the URL, which may become an argument.
	if slices.ContainsFunc([]string{"user", "username", "password", "password_file", "password_env"}, u.Query().Has) {
		u.User = d.server.User()
	}
	u.Path = "/" + d.name
	u.RawQuery = d.server.withoutTLS
	return u.String()
}

// setUp runs the scripts, and finds out what they have made.
func (d *scratch) setUp(ctx context.Context, scripts []script) error {
	others, err := d.column(ctx, d.server.otherDatabases)
	if err != nil {
		return err
	}

	// A dump changes the settings of its session, so its connection must not be used again.
	d.SetMaxIdleConns(0)
	for _, s := range scripts {
		err = s.checkNames(others)
		if err == nil {
			_, err = d.ExecContext(ctx, s.text)
		}
		if err != nil {
			return &ConfigError{fmt.Errorf("--setup %s: %w", s.file, err)}
		}
	}
	d.SetMaxIdleConns(1)

	d.names.tables, err = d.column(ctx, d.server.tables)
	if err != nil {
		return err
	}
	d.names.routines, err = d.column(ctx, d.server.routines)
	return err
}

// column returns the only column of a query. An empty query has no rows.
func (d *scratch) column(ctx context.Context, query string, args ...any) (values []string, err error) {
	if query == "" {
		return nil, nil
	}
	err = dbadmin.EachRow(ctx, d.DB, query, func(row []string) { values = append(values, row[0]) }, args...)
	return values, err
}

// execEach executes the statements that a query returns.
func (d *scratch) execEach(ctx context.Context, query string, args ...any) error {
	statements, err := d.column(ctx, query, args...)
	for i := 0; i < len(statements) && err == nil; i++ {
		_, err = d.ExecContext(ctx, statements[i])
	}
	return err
}
