package proof_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// docs/develop/testing.md shows this code.

func newInventory(store yekbar.Store[*sql.Tx]) (*yekbar.Consumer[*sql.Tx], error) {
	return yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, string(m.Payload))
		return err
	}, yekbar.Config{})
}

func TestInventory(t *testing.T) {
	yekbartest.Run(t, yekbartest.Fixture[*sql.Tx]{
		Messages: []*yekbar.Message{{ID: "order-1", Payload: []byte("tea")}, {ID: "order-2", Payload: []byte("tea")}},
		New: func(t testing.TB) yekbartest.Instance[*sql.Tx] {
			db, err := sqlstore.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")) // import _ "modernc.org/sqlite"
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { db.Close() })
			if _, err := db.Exec(`CREATE TABLE stock (sku TEXT, units INT); INSERT INTO stock VALUES ('tea', 10)`); err != nil {
				t.Fatal(err)
			}
			return yekbartest.Instance[*sql.Tx]{
				Store:    sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{}),
				Consumer: newInventory,
				State:    yekbartest.Rows(db, `SELECT sku, units FROM stock`),
			}
		},
	})
}
