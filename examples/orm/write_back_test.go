package main

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/examples/orm/queries/litequeries"
	"github.com/yekbar-go/yekbar/examples/orm/queries/myqueries"
	"github.com/yekbar-go/yekbar/examples/orm/queries/pgqueries"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// findAndSave returns handlers that read the stock without a lock, and write it back.
func findAndSave(pool *sql.DB, d sqlstore.Dialect) map[string]handler {
	root := must(gorm.Open(gormDialector(pool, d), &gorm.Config{Logger: logger.Discard}))
	return map[string]handler{
		"GORM": func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			db := gormIn(ctx, root, tx)
			var stock Stock
			if err := db.First(&stock, "id = ?", "tea").Error; err != nil {
				return err
			}
			stock.Units--
			return db.Save(&stock).Error
		},

		"GORM after a lock": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			db := gormIn(ctx, root, tx)
			if err := db.Clauses(clause.Locking{Strength: "UPDATE"}).Find(new([]Stock), "id = ?", m.ID).Error; err != nil {
				return err
			}

			var stock Stock
			if err := db.First(&stock, "units > 0").Error; err != nil {
				return err
			}
			stock.Units--
			return db.Save(&stock).Error
		},

		// GORM saves a slice with an INSERT, here inside a transaction of its own.
		"GORM with a slice": func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			return gormIn(ctx, root, tx).Transaction(func(db *gorm.DB) error {
				var stocks []Stock
				if err := db.Find(&stocks).Error; err != nil {
					return err
				}
				stocks[0].Units--
				return db.Save(&stocks).Error
			})
		},

		"sqlc": func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			switch d {
			case sqlstore.PostgreSQL:
				q := pgqueries.New(tx)
				return q.SetUnits(ctx, pgqueries.SetUnitsParams{Sku: "tea", Units: must(q.Units(ctx, "tea")) - 1})
			case sqlstore.MariaDB:
				q := myqueries.New(tx)
				return q.SetUnits(ctx, myqueries.SetUnitsParams{Sku: "tea", Units: must(q.Units(ctx, "tea")) - 1})
			}
			q := litequeries.New(tx)
			return q.SetUnits(ctx, litequeries.SetUnitsParams{Sku: "tea", Units: must(q.Units(ctx, "tea")) - 1})
		},
	}
}

func TestFindAndSaveLosesNoUpdate(t *testing.T) {
	const handlers, each = 10, 10
	for _, d := range []database{onPostgreSQL, onMariaDB, onMySQL, onSQLite} {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			pool, store := newShop(t, d)
			for name, h := range findAndSave(pool, d.dialect) {
				must(pool.ExecContext(t.Context(), `UPDATE stocks SET units = 100`))
				consumer := newConsumer(store, h)

				var all sync.WaitGroup
				for i := range handlers {
					all.Go(func() {
						for j := range each {
							if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(name, i, "/", j)}); err != nil {
								t.Errorf("%s: %v", name, err)
							}
						}
					})
				}
				all.Wait()

				var units int
				if err := pool.QueryRowContext(t.Context(), `SELECT units FROM stocks`).Scan(&units); err != nil || units != 0 {
					t.Errorf("%s: 100 orders have left %d of 100 units: %v", name, units, err)
				}
			}
		})
	}
}

// No unique key has the units, so only the isolation level keeps a second row away.
func TestFirstOrCreateMakesOneRow(t *testing.T) {
	for _, d := range []database{onPostgreSQL, onMariaDB, onMySQL, onSQLite} {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			pool, store := newShop(t, d)
			root := must(gorm.Open(gormDialector(pool, d.dialect), &gorm.Config{Logger: logger.Discard}))
			consumer := newConsumer(store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				return gormIn(ctx, root, tx).Where(Stock{Units: -int(m.Payload[0])}).Attrs(Stock{ID: m.ID}).FirstOrCreate(new(Stock)).Error
			})

			const rounds, handlers = 10, 8
			for round := range byte(rounds) {
				var all sync.WaitGroup
				for i := range handlers {
					all.Go(func() {
						if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(round, "/", i), Payload: []byte{round + 1}}); err != nil {
							t.Error(err)
						}
					})
				}
				all.Wait()
			}

			var rows int
			if err := pool.QueryRowContext(t.Context(), `SELECT count(*) FROM stocks WHERE units < 0`).Scan(&rows); err != nil || rows != rounds {
				t.Errorf("there are %d new rows, want %d: %v", rows, rounds, err)
			}
		})
	}
}
