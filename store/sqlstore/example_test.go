package sqlstore_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// The program must also import a driver, here modernc.org/sqlite, and create the table
// stock. examples/quickstart in the repository is a whole service.
func Example() {
	var source broker.Source // from your broker's adapter

	ctx := context.Background()
	db, err := sqlstore.Open("sqlite", "shop.db")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		log.Fatal(err)
	}

	takeStock := func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, string(m.Payload))
		return err
	}

	app := service.New(store)
	app.Consume("inventory", source, takeStock)
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

// If your own code receives the messages, it calls Process for each of them.
func Example_process() {
	ctx := context.Background()
	db, err := sqlstore.Open("sqlite", "shop.db")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		log.Fatal(err)
	}

	consumer, err := yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, string(m.Payload))
		return err
	}, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for range 2 { // applied, then duplicate
		result, err := consumer.Process(ctx, &yekbar.Message{ID: "order-1", Payload: []byte("tea")})
		fmt.Println(result.Outcome, err)
	}
}

// Code that takes a *sql.DB runs in the handler's transaction unchanged. examples/orm in
// the repository shows GORM, sqlx and sqlc.
func ExampleDB() {
	var (
		store      *sqlstore.Store
		placeOrder func(ctx context.Context, db *sql.DB, order []byte) error // yours; it may call Begin and Commit
	)

	consumer, err := yekbar.NewConsumer("orders", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return placeOrder(ctx, sqlstore.DB(ctx, tx), m.Payload)
	}, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(consumer.Name())
}

// A repository holds the store's pool. With a handler's context, From sends its statements to
// the handler's transaction.
func ExampleFrom() {
	var (
		db     *sql.DB // the store's
		app    *service.Service[*sql.Tx]
		source broker.Source
	)

	// This stands for a method of your repository.
	take := func(ctx context.Context, sku string) error {
		_, err := sqlstore.From(ctx, db).ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, sku)
		return err
	}

	app.Consume("inventory", source, func(ctx context.Context, _ *sql.Tx, m *yekbar.Message) error {
		return take(ctx, string(m.Payload))
	})
}

// InTx is for a change that no message has caused. It writes no claim, so each call takes effect.
func ExampleStore_InTx() {
	var store *sqlstore.Store

	err := store.InTx(context.Background(), func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET units = units + 10 WHERE sku = ?`, "tea")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
