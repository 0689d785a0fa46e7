package main

import (
	"context"
	"database/sql"

	"github.com/jmoiron/sqlx"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// sqlxIn returns a copy of your *sqlx.DB that works in the handler's transaction.
func sqlxIn(ctx context.Context, root *sqlx.DB, tx *sql.Tx) *sqlx.DB {
	db := *root // keeps MapperFunc and Unsafe
	db.DB = sqlstore.DB(ctx, tx)
	return &db
}

// sqlxFrom is sqlxIn for a repository that has only a context. Outside of a handler, the copy uses
// the pool.
func sqlxFrom(ctx context.Context, root *sqlx.DB) (*sqlx.DB, error) {
	joined, err := sqlstore.From(ctx, root.DB).DB()
	db := *root
	db.DB = joined
	return &db, err
}

// stocks is a repository that is built once.
type stocks struct{ root *sqlx.DB }

func (s stocks) takeOne(ctx context.Context, stock Stock) error {
	db, err := sqlxFrom(ctx, s.root)
	if err != nil {
		return err
	}
	_, err = sqlx.NamedExecContext(ctx, db, `UPDATE stocks SET units = units - 1 WHERE id = :id`, stock)
	return err
}

func withSqlx(pool *sql.DB, d sqlstore.Dialect) (handler, error) {
	root := sqlx.NewDb(pool, dialectNames[d])
	return func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		db := sqlxIn(ctx, root, tx)
		var stock Stock
		if err := db.GetContext(ctx, &stock, db.Rebind(`SELECT id, units FROM stocks WHERE id = ?`), string(m.Payload)); err != nil {
			return err
		}
		return stocks{root}.takeOne(ctx, stock)
	}, nil
}
