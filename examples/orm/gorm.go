package main

import (
	"context"
	"database/sql"

	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/gormyekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// gormIn returns a session of your *gorm.DB that works in the handler's transaction.
func gormIn(ctx context.Context, root *gorm.DB, tx *sql.Tx) *gorm.DB {
	return gormyekbar.Session(ctx, root, tx)
}

func gormDialector(pool *sql.DB, d sqlstore.Dialect) gorm.Dialector {
	switch d {
	case sqlstore.PostgreSQL:
		return postgres.New(postgres.Config{Conn: pool})
	case sqlstore.MariaDB:
		return mysql.New(mysql.Config{Conn: pool})
	}
	return sqlite.New(sqlite.Config{Conn: pool})
}

func withGORM(pool *sql.DB, d sqlstore.Dialect) (handler, error) {
	root, err := gorm.Open(gormDialector(pool, d), &gorm.Config{Logger: logger.Discard}) // GORM's own log would show payloads
	return func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		db := gormIn(ctx, root, tx)
		var stock Stock
		if err := db.First(&stock, "id = ?", string(m.Payload)).Error; err != nil {
			return err
		}
		return db.Model(&stock).Update("units", gorm.Expr("units - 1")).Error
	}, err
}
