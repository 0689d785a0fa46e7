package develop_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestOpeningAStore(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(context.Context, *testing.T) error{
		"pgx":        openPgx,
		"own pool":   openOwnPool,
		"PostgreSQL": openPostgreSQL,
		"MariaDB":    openMariaDB,
		"SQLite":     openSQLite,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must.Succeed(t, open(t.Context(), t))
		})
	}
}

func openPgx(ctx context.Context, t *testing.T) error {
	dsn := servers.PostgreSQL(t) + "&pool_max_conns=20"

	pool, err := pgxstore.Open(ctx, dsn) // postgres://shop:secret@db:5432/shop?pool_max_conns=20&connect_timeout=5
	if err != nil {
		return err
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})

	return tryStore(ctx, t, store)
}

func openOwnPool(ctx context.Context, t *testing.T) error {
	config := must.Get(pgxpool.ParseConfig(servers.PostgreSQL(t)))

	pgxstore.Guard(config) // as the last change to your *pgxpool.Config
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()

	store := pgxstore.New(pool, pgxstore.Config{Isolation: pgx.Serializable})
	return errors.Join(whole.Backend(store).PoolGuarded(), tryStore(ctx, t, store))
}

func openPostgreSQL(ctx context.Context, t *testing.T) error {
	dsn := servers.PostgreSQL(t)

	db, err := sqlstore.Open("pgx", dsn) // postgres://shop:secret@db:5432/shop?connect_timeout=5
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20) // with the default of 2, a worker reconnects all the time
	store := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})

	return tryStore(ctx, t, store)
}

func openMariaDB(ctx context.Context, t *testing.T) error {
	c := must.Get(servers.MariaDBConfig(servers.MariaDB(t)))
	dsn := fmt.Sprintf("%s:%s@tcp(%s)/%s", c.User, c.Passwd, c.Addr, c.DBName)

	db, err := sqlstore.Open("mysql", dsn) // shop:secret@tcp(db:3306)/shop?timeout=5s
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	store := sqlstore.New(db, sqlstore.MySQL, sqlstore.Config{}) // or sqlstore.MariaDB

	return tryStore(ctx, t, store)
}

func openSQLite(ctx context.Context, t *testing.T) error {
	dsn := filepath.Join(t.TempDir(), "shop.db?_pragma=busy_timeout(5000)")

	db, err := sqlstore.Open("sqlite", dsn) // shop.db?_pragma=busy_timeout(5000)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // SQLite has one writer
	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})

	return tryStore(ctx, t, store)
}

func tryStore[Tx any](ctx context.Context, t *testing.T, store yekbar.Store[Tx]) error {
	if err := whole.SQLOf(store).Migrate(ctx); err != nil {
		return err
	}
	wantAppliedOnce(t, store)
	return nil
}

type Shelf struct{ pool *pgxpool.Pool }

func (s Shelf) Take(ctx context.Context, o Order) error {
	db := pgxstore.From(ctx, s.pool)
	_, err := db.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	return err
}

func TestRepositoriesAndThePool(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/databases.md")
	shop := manual.NewShop(t, page)
	pool := shop.Pool
	app, source := shop.Service()

	shelf := Shelf{pool}
	handler := yekbar.JSON(func(ctx context.Context, _ pgx.Tx, _ *yekbar.Message, o Order) error {
		return shelf.Take(ctx, o)
	})
	app.Consume("inventory", source, handler)

	shop.Start(app)
	shop.Send("order-1", twoTeas)
	shop.AwaitNumber(unitsLeft, 98)

	usePool := func(ctx context.Context, _ pgx.Tx, _ *yekbar.Message) error {
		_, err := pool.Exec(ctx, "UPDATE stock SET units = 0")
		return err
	}
	consumer := must.Get(yekbar.NewConsumer("inventory", shop.Store, usePool, yekbar.Config{}))
	_, err := consumer.Process(t.Context(), &yekbar.Message{ID: "order-2"})
	if !errors.Is(err, yekbar.ErrOutside) {
		t.Errorf("got %v, want ErrOutside", err)
	}
	shop.AwaitNumber(unitsLeft, 98)
}
