package main

import (
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAConsumerThatHasPausedItselfIsShown(t *testing.T) {
	t.Parallel()
	s, mem := newShop(t), membroker.New(membroker.Config{})
	for i := range 10 {
		if err := mem.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: strconv.Itoa(i), Topic: "orders"}}); err != nil {
			t.Fatal(err)
		}
	}
	consumer, err := yekbar.NewConsumer("billing", s.store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		_, err := tx.ExecContext(ctx, "DELETE FROM missing")
		return err
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(mem.Source("orders"), consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	for end := time.Now().Add(30 * time.Second); !strings.Contains(s.call("", "status").stdout, "billing  PAUSED ITSELF"); <-time.After(500 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("status doesn't show it; the worker's health: %v", w.Health())
		}
	}
	s.want(0, "the database doesn't fit the handler", "status", "billing")
	s.want(0, "no such table: missing", "status")
	s.want(0, "missing", "status", "billing")
	s.want(0, `"self_paused":{"reason":"the database`, "status", "--json")
	s.want(1, "billing has paused itself", "doctor")

	// A worker that stops takes its report back.
	stop()
	t.Log(<-ended)
	s.want(0, "billing", "doctor")
	s.want(0, "paused;", "pause", "billing", "--by", "ada", "--reason", "repair")
	s.want(0, "billing: paused by ada: repair", "doctor")
}
