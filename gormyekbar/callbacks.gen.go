package gormyekbar

// This file is not generated. GORM's log names the line that sent a statement, and skips
// files that end in .gen.go. With another name, the log would always name this file.

import (
	"database/sql"

	"gorm.io/gorm"
)

// forwardCallbacks gives db one callback for each kind of statement, which runs root's.
func forwardCallbacks(db, root *gorm.DB, pool *sql.DB) error {
	own, roots := db.Callback(), root.Callback()
	from := list(own.Create(), own.Query(), own.Update(), own.Delete(), own.Row(), own.Raw())
	for i, to := range list(roots.Create(), roots.Query(), roots.Update(), roots.Delete(), roots.Row(), roots.Raw()) {
		from[i].Clauses = to.Clauses // a soft delete reads them
		err := from[i].Register("yekbar:forward", func(db *gorm.DB) {
			defer pin(db, pool)()
			to.Execute(db)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// list makes a slice of a type that GORM doesn't export.
func list[T any](all ...T) []T { return all }

// pin keeps one statement in the handler's transaction until unpin is called.
func pin(db *gorm.DB, pool *sql.DB) (unpin func()) {
	config, connPool := db.Config, db.Statement.ConnPool
	db.Statement.ConnPool = unprepared(connPool)
	if _, begun := db.Statement.ConnPool.(gorm.TxCommitter); !begun {
		db.Statement.ConnPool = pinnedPool{pool}
		if config.DisableNestedTransaction { // a hook's Transaction would pass for a nested one, and undo nothing
			db.Config = new(*config)
			db.DisableNestedTransaction = false
		}
	}
	return func() { db.Config, db.Statement.ConnPool = config, connPool }
}

// unprepared removes GORM's cache of prepared statements. These belong to root's pool, or to
// the transaction of another handler.
func unprepared(pool gorm.ConnPool) gorm.ConnPool {
	for {
		prepared, ok := pool.(*gorm.PreparedStmtTX)
		if !ok {
			return pool
		}
		pool = prepared.Tx
	}
}

// A pinnedPool looks like a transaction, because dbresolver replaces every other ConnPool.
// Only callbacks see it: Transaction must see a pool, or it would not call Begin and Commit.
type pinnedPool struct{ *sql.DB }

// Commit has nothing to do. A plugin that wraps the ConnPool passes the call on to it.
func (pinnedPool) Commit() error { return nil }

// Rollback fails as it does on a pool.
func (pinnedPool) Rollback() error { return gorm.ErrInvalidTransaction }

// GetDBConn is for (*gorm.DB).DB.
func (p pinnedPool) GetDBConn() (*sql.DB, error) { return p.DB, nil }
