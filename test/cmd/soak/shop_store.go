package main

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"

	_ "github.com/go-sql-driver/mysql" // registers a driver
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib" // registers a driver
	_ "github.com/lib/pq"              // registers a driver

	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// The names of the drivers of database/sql.
const (
	pgxDriver     = "pgx"
	pqDriver      = "postgres"
	mariaDBDriver = "mysql"
)

func dialectOf(driver string) sqlstore.Dialect {
	if driver == mariaDBDriver {
		return sqlstore.MariaDB
	}
	return sqlstore.PostgreSQL
}

func runOnPgx(ctx context.Context, c shopConfig) error {
	pool, err := pgxstore.Open(ctx, fmt.Sprint(c.Database, "&pool_max_conns=", c.Pool))
	if err != nil {
		return err
	}
	defer pool.Close()

	s := &shop[pgx.Tx]{shopConfig: c}
	s.exec = func(ctx context.Context, tx pgx.Tx, statement string, args ...any) error {
		_, err := tx.Exec(ctx, statement, args...)
		return err
	}
	store := pgxstore.New(pool, pgxstore.Config{Announce: c.Listen})
	return s.run(ctx, store, store.Migrate)
}

var numberedParameter = regexp.MustCompile(`\$\d+`)

func runOnSQL(ctx context.Context, c shopConfig) error {
	db, err := openSQL(c.Driver, c.Database, c.Pool)
	if err != nil {
		return err
	}
	defer db.Close()

	s := &shop[*sql.Tx]{shopConfig: c}
	s.exec = func(ctx context.Context, tx *sql.Tx, statement string, args ...any) error {
		if c.Driver == mariaDBDriver {
			statement = numberedParameter.ReplaceAllString(statement, "?")
		}
		_, err := tx.ExecContext(ctx, statement, args...)
		return err
	}
	store := sqlstore.New(db, dialectOf(c.Driver), sqlstore.Config{})
	return s.run(ctx, store, store.Migrate)
}

func openSQL(driver, source string, connections int) (*sql.DB, error) {
	db, err := sqlstore.Open(driver, source)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	return db, nil
}
