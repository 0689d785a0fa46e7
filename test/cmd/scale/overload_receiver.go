package main

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A receiver is the destination of the relay. It takes 5 ms to confirm a message. With a
// connection of its own, it writes the messages into the table in which the other doors apply them.
type receiver struct {
	url string

	mu      sync.Mutex
	numbers []string
}

func (r *receiver) take(ctx context.Context, m *yekbar.Message, _ map[string]string) error {
	if !wait.For(ctx, 5*time.Millisecond) {
		return ctx.Err()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.numbers = append(r.numbers, m.ID)
	return nil
}

// Run implements worker.Runner.
func (r *receiver) Run(ctx context.Context) error {
	lasting := context.WithoutCancel(ctx)
	conn, err := pgx.Connect(lasting, r.url)
	if err != nil {
		return err
	}
	defer conn.Close(lasting)

	for wait.For(ctx, lookEvery) {
		r.mu.Lock()
		numbers := r.numbers
		r.numbers = nil
		r.mu.Unlock()

		if _, err := conn.Exec(lasting, "INSERT INTO applied (number) SELECT unnest($1::text[])::bigint", numbers); err != nil {
			return err
		}
	}
	return nil
}
