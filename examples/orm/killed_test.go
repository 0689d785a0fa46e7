package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Each library has made its change, and perhaps called its own Commit, when the process ends.
func TestAKillAShutdownACopyAndAConflict(t *testing.T) {
	const childsDatabase = "ORM_TEST_DATABASE"
	order := &yekbar.Message{ID: "order-1", Payload: []byte("tea")}
	for _, l := range libraries {
		t.Run(l.name, func(t *testing.T) {
			process := func(ctx context.Context, pool *sql.DB, m *yekbar.Message, then func()) error {
				take := must(l.newHandler(pool, sqlstore.SQLite))
				_, err := newConsumer(sqlstore.New(pool, sqlstore.SQLite, sqlstore.Config{}), func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
					must(0, take(ctx, tx, m))
					then()
					return ctx.Err()
				}).Process(ctx, m)
				return err
			}
			if dsn := os.Getenv(childsDatabase); dsn != "" {
				t.Fatal(process(t.Context(), must(sqlstore.Open("sqlite", dsn)), order, func() { _ = must(os.FindProcess(os.Getpid())).Kill() }))
			}
			driver, dsn := newDatabase(t, onSQLite)
			pool, _ := openShop(t, sqlstore.SQLite, driver, dsn+"?_pragma=busy_timeout(5000)")
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
			child.Env = append(os.Environ(), childsDatabase+"="+dsn)
			if out, err := child.CombinedOutput(); err == nil || len(out) > 0 {
				t.Fatalf("the process was not killed: %v\n%s", err, out)
			}
			ctx, shutdown := context.WithCancel(t.Context())
			if err := process(ctx, pool, order, shutdown); !errors.Is(err, context.Canceled) {
				t.Fatalf("at the shutdown: %v", err)
			}
			for range 2 {
				must(0, process(t.Context(), pool, order, func() {}))
			}
			conflict := process(t.Context(), pool, &yekbar.Message{ID: order.ID, Payload: []byte("coffee")}, func() {})
			var units int
			must(0, pool.QueryRow(`SELECT units FROM stocks`).Scan(&units))
			if units != 99 || !errors.As(conflict, new(*yekbar.ConflictError)) {
				t.Errorf("got %d units and the error %v, want 99 and a conflict", units, conflict)
			}
		})
	}
}
