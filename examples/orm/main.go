// Orm takes stock with GORM, sqlx, sqlc and a plain repository, each inside the
// handler's transaction. Each has a file of its own: copy the one that you need.
package main

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	_ "modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

type handler = yekbar.Handler[*sql.Tx]

// Each handler takes one unit of the article that the payload names. Your service has one
// database, and needs no dialect as an argument.
var libraries = []struct {
	name       string
	newHandler func(pool *sql.DB, d sqlstore.Dialect) (handler, error)
}{
	{"GORM", withGORM}, {"sqlx", withSqlx}, {"sqlc", withSqlc}, {"repository", withRepository},
}

// dialectNames are the names that sqlx has for the databases.
var dialectNames = map[sqlstore.Dialect]string{sqlstore.PostgreSQL: "postgres", sqlstore.MariaDB: "mysql", sqlstore.SQLite: "sqlite3"}

// Stock is a row of the table stocks.
type Stock struct {
	ID    string
	Units int
}

//go:embed schema.sql
var tables string

func createTables(ctx context.Context, pool *sql.DB) error {
	for statement := range strings.Lines(tables) {
		if _, err := pool.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	dir, err := os.MkdirTemp("", "shop")
	if err == nil {
		err = errors.Join(run(context.Background(), filepath.Join(dir, "shop.db"), os.Stdout), os.RemoveAll(dir))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run delivers an order twice to each handler.
func run(ctx context.Context, file string, out io.Writer) error {
	pool, err := sqlstore.Open("sqlite", file)
	if err != nil {
		return err
	}
	defer pool.Close()
	store := sqlstore.New(pool, sqlstore.SQLite, sqlstore.Config{})
	if err := errors.Join(store.Migrate(ctx), createTables(ctx, pool)); err != nil {
		return err
	}
	for _, l := range libraries {
		takeStock, err := l.newHandler(pool, sqlstore.SQLite)
		if err != nil {
			return err
		}
		consumer, err := yekbar.NewConsumer(l.name, store, takeStock, yekbar.Config{})
		if err != nil {
			return err
		}
		order := &yekbar.Message{ID: "order-1", Payload: []byte("tea")}
		first, firstErr := consumer.Process(ctx, order)
		second, secondErr := consumer.Process(ctx, order)
		var units int
		if err := errors.Join(firstErr, secondErr, pool.QueryRowContext(ctx, `SELECT units FROM stocks`).Scan(&units)); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%-10s  %v, then %v: %d left\n", l.name, first.Outcome, second.Outcome, units); err != nil {
			return err
		}
	}
	return nil
}
