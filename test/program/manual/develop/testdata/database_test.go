package main

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// newDatabase creates a database with Yekbar's tables and yours. It is dropped after the test.
func newDatabase(t testing.TB, tables string) (*pgxpool.Pool, *pgxstore.Store) {
	url := yekbartest.Database(t, "pgx", os.Getenv("YEKBAR_TEST_POSTGRES"))
	pool, err := pgxstore.Open(t.Context(), url)
	check(t, err)
	t.Cleanup(pool.Close)

	store := pgxstore.New(pool, pgxstore.Config{})
	check(t, store.Migrate(t.Context()))
	_, err = pool.Exec(t.Context(), tables) // or run your migrations on url
	check(t, err)
	return pool, store
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
