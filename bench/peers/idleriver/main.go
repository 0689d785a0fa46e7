// Command idleriver is a client of River with many queues and no jobs, for make bench-scale. It
// prints a line when it has started, and ends with its standard input. YEKBAR_TEST_POSTGRES is
// the URL of its database.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// handlers is the default of a worker of Yekbar.
const handlers = 16

type job struct{}

func (job) Kind() string { return "job" }

func main() {
	migrate := flag.Bool("migrate", false, "make River's tables, and end")
	queues := flag.Int("queues", 1, "how many queues the client works on")
	flag.Parse()
	if err := run(context.Background(), *migrate, *queues); err != nil {
		fmt.Fprintln(os.Stderr, "idleriver:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, migrate bool, queues int) error {
	url := os.Getenv("YEKBAR_TEST_POSTGRES")
	if url == "" {
		return errors.New("set YEKBAR_TEST_POSTGRES, or run make bench-scale")
	}
	pool, err := pgxpool.New(ctx, url)
	if err != nil {
		return err
	}
	driver := riverpgxv5.New(pool)
	if !migrate {
		return idle(ctx, driver, queues)
	}

	migrator, err := rivermigrate.New(driver, nil)
	if err == nil {
		_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	}
	return err
}

func idle(ctx context.Context, driver *riverpgxv5.Driver, queues int) error {
	c := &river.Config{Queues: map[string]river.QueueConfig{}, Workers: river.NewWorkers()}
	river.AddWorker(c.Workers, river.WorkFunc(func(context.Context, *river.Job[job]) error { return nil }))
	for i := range queues {
		c.Queues[fmt.Sprint("queue", i)] = river.QueueConfig{MaxWorkers: handlers}
	}

	client, err := river.NewClient(driver, c)
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(os.Stdout, "ready"); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
