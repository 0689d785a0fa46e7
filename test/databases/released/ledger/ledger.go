// Package ledger is a consumer whose ID is a hash of all headers. It is built unchanged against
// the libraries of the release, and against today's.
package ledger

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

// Run books the next n deliveries of a NATS consumer. Then it returns as if it were killed: it
// leaves no position, so the next start looks for the claim of each acknowledged message.
func Run(ctx context.Context, databaseURL, brokerURL string, n int64) error {
	pool, err := pgxstore.Open(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()

	consumer, err := yekbar.NewConsumer("ledger", pgxstore.New(pool, pgxstore.Config{}), Book, yekbar.Config{ID: ID})
	if err != nil {
		return err
	}
	if err := Work(ctx, consumer, brokerURL, n); err != nil {
		return err
	}
	_, err = pool.Exec(ctx, "DELETE FROM yekbar.positions")
	return err
}

// Work runs a worker until it has acknowledged n deliveries.
func Work(ctx context.Context, consumer worker.Processor, brokerURL string, n int64) error {
	source, err := natsbroker.OpenSource(ctx, brokerURL)
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{Concurrency: 1})
	if err != nil {
		return err
	}

	ctx, stop := context.WithTimeout(ctx, 2*time.Minute)
	defer stop()
	go func() {
		for ctx.Err() == nil && w.Stats().Acked < n {
			<-time.After(10 * time.Millisecond)
		}
		stop()
	}()
	if err := w.Run(ctx); err != nil || w.Stats().Acked >= n {
		return err
	}
	return errors.New("the deliveries have not come")
}

// ID hashes all headers but those of the server, which differ for each copy.
func ID(m *yekbar.Message) (source, id string, err error) {
	hash := sha256.New()
	for _, f := range m.Header {
		if !strings.HasPrefix(f.Name, "Nats-") {
			hash.Write(fmt.Appendf(nil, "%q %q", f.Name, f.Value))
		}
	}
	return "", hex.EncodeToString(hash.Sum(nil)), nil
}

// Book is the handler.
func Book(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	_, err := tx.Exec(ctx, "INSERT INTO ledger VALUES ($1)", m.Header.Get("order"))
	return err
}
