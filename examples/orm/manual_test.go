package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/examples/orm/queries/pgqueries"
	"github.com/yekbar-go/yekbar/gormyekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// This file has the handlers of docs/consume/orms.md.

// Sale is the payload: one unit of a product was sold.
type Sale struct {
	SKU string `json:"sku"`
}

func sqlcOnThePage(db *sql.DB) (handler, error) {
	queries := pgqueries.New(db)
	takeStock := func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message, s Sale) error {
		rows, err := queries.WithTx(tx).TakeOne(ctx, s.SKU)
		if err == nil && rows == 0 {
			return fmt.Errorf("no product %q", s.SKU)
		}
		return err
	}
	return yekbar.JSON(takeStock), nil
}

func gormOnThePage(db *sql.DB) (handler, error) {
	root, err := gorm.Open(postgres.New(postgres.Config{Conn: db})) // gorm.io/driver/postgres
	if err != nil {
		return nil, err
	}

	takeStock := func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message, s Sale) error {
		result := gormyekbar.Session(ctx, root, tx).
			Table("stocks").Where("id = ?", s.SKU).Update("units", gorm.Expr("units - 1"))
		if result.Error == nil && result.RowsAffected == 0 {
			return fmt.Errorf("no product %q", s.SKU)
		}
		return result.Error
	}
	return yekbar.JSON(takeStock), nil
}

// Each handler is rolled back, is applied, and gets a duplicate. It fails for an unknown product.
func TestTheManualsHandlersTakeStockOnce(t *testing.T) {
	t.Parallel()
	db, store := newShop(t, onPostgreSQL)
	errLate := errors.New("a failure after the change")
	want := 100

	for name, newHandler := range map[string]func(*sql.DB) (handler, error){
		"sqlc": sqlcOnThePage, "GORM": gormOnThePage,
	} {
		takeStock := must(newHandler(db))
		for _, failure := range []error{errLate, nil, nil} {
			consumer := newConsumer(store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				return errors.Join(takeStock(ctx, tx, m), failure)
			})
			_, err := consumer.Process(t.Context(), &yekbar.Message{ID: name, Payload: []byte(`{"sku": "tea"}`)})
			if !errors.Is(err, failure) {
				t.Fatalf("%s: got %v, want %v", name, err, failure)
			}
		}

		unknown := &yekbar.Message{ID: name + "-unknown", Payload: []byte(`{"sku": "cocoa"}`)}
		if _, err := newConsumer(store, takeStock).Process(t.Context(), unknown); err == nil {
			t.Errorf("%s: the sale of an unknown product was applied", name)
		}

		want--
		var units int
		if err := db.QueryRow(`SELECT units FROM stocks`).Scan(&units); err != nil || units != want {
			t.Fatalf("%s: got %d units and the error %v, want %d", name, units, err, want)
		}
	}
}

func publishWithGORM(ctx context.Context, store *sqlstore.Store, root *gorm.DB, box *outbox.Outbox[*sql.Tx]) error {
	err := store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if err := gormyekbar.Session(ctx, root, tx).Create(&Stock{ID: "coffee", Units: 50}).Error; err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "stock.added", "coffee", Sale{SKU: "coffee"})
	})
	return err
}

// The outbox gets a message only from a transaction that commits.
func TestTheManualPublishesOutsideAHandler(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db, store := newShop(t, onPostgreSQL)
	box := must(outbox.New(store, outbox.Config{}))

	wantMessages := func(after string, want int) {
		t.Helper()
		var got int
		if err := db.QueryRow(`SELECT count(*) FROM yekbar.outbox_messages`).Scan(&got); err != nil || got != want {
			t.Fatalf("after %s, the outbox has %d messages, with the error %v; want %d", after, got, err, want)
		}
	}

	root := must(gorm.Open(postgres.New(postgres.Config{Conn: db})))
	if err := publishWithGORM(ctx, store, root, box); err != nil {
		t.Fatal(err)
	}
	wantMessages("GORM's commit", 1)

	ofSqlx := must(sqlx.NewDb(db, "pgx").BeginTxx(ctx, nil))
	if err := errors.Join(box.AddJSON(ctx, ofSqlx.Tx, "stock.added", "", 1), ofSqlx.Commit()); err != nil {
		t.Fatal(err)
	}
	wantMessages("sqlx's commit", 2)

	undone := must(sqlx.NewDb(db, "pgx").BeginTxx(ctx, nil))
	if err := errors.Join(box.AddJSON(ctx, undone.Tx, "stock.added", "", 1), undone.Rollback()); err != nil {
		t.Fatal(err)
	}
	wantMessages("sqlx's rollback", 2)
}
