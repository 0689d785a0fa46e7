// Package gormyekbar lets GORM work in a handler's transaction.
//
//	func takeStock(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
//		db := gormyekbar.Session(ctx, root, tx) // root is your *gorm.DB
//		return db.Model(&Stock{ID: "tea"}).Update("units", gorm.Expr("units - 1")).Error
//	}
//
// It is not enough to set GORM's ConnPool. With a *sql.DB there, the plugin dbresolver
// and Session{PrepareStmt: true} send statements elsewhere. With the *sql.Tx there, Begin
// fails, Connection leaves the transaction, and DisableNestedTransaction keeps the changes
// of a Transaction that failed. A Transaction that fails can then also undo the changes of
// another goroutine. A consumer refuses to start in a program that has dbresolver without this package.
//
// docs/consume/orms.md in the repository has more. The tests with databases are in examples/orm.
package gormyekbar

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"strings"

	"gorm.io/gorm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Session returns a session of root whose statements all run in tx. It has root's options,
// callbacks and plugins. root is not changed, so handlers may call Session at the same time.
//
// The session works as on a pool, with the differences that [sqlstore.DB] lists: Transaction
// and Begin set a savepoint, and DB returns the result of sqlstore.DB. Also:
//
//   - dbresolver has no effect. Reads and writes of all tables go to the database of tx.
//   - PrepareStmt has no effect, because GORM shares prepared statements between sessions.
//   - A cache would answer from outside of tx, and keep rows that are rolled back. So if the
//     name of one of root's plugins contains "cache", the session's Error is set and each
//     statement fails. The error is a yekbar.ErrEnvironment.
func Session(ctx context.Context, root *gorm.DB, tx *sql.Tx) *gorm.DB {
	pool := sqlstore.DB(ctx, tx)
	db := root.Session(&gorm.Session{NewDB: true, Context: ctx}) // has its own Config and Statement
	db.ConnPool, db.Statement.ConnPool = pool, pool
	db.PrepareStmt = false

	// Open is the only way to get callbacks that root doesn't share. It sends nothing
	// without a Dialector, and would initialize the plugins again.
	db.Dialector = nil
	db.Plugins = nil
	db.DisableAutomaticPing = true
	_, err := gorm.Open(nil, db.Config)
	db.Dialector, db.Plugins = root.Dialector, maps.Clone(root.Plugins)
	if err == nil {
		err = refuseCaches(root)
	}
	if err == nil {
		err = forwardCallbacks(db, root, pool)
	}
	if err != nil {
		db.Error = fmt.Errorf("gormyekbar: %w: %w", yekbar.ErrEnvironment, err)
	}
	return db
}

func refuseCaches(root *gorm.DB) error {
	for name := range root.Plugins {
		if strings.Contains(strings.ToLower(name), "cache") {
			return fmt.Errorf("the plugin %q could answer from outside the transaction, and keep rows that are rolled back: give Session a *gorm.DB without it", name)
		}
	}
	return nil
}
