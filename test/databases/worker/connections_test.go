package worker_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/worker"
)

// wantDeadAmongGood has 16 messages whose handler is bad, and a stream of good ones. The
// good ones must be applied, and the bad ones must die.
func (s *site) wantDeadAmongGood(bad func(ctx context.Context, tx *sql.Tx) error) {
	const n = 16
	for i := range n {
		s.publish(fmt.Sprint("bad-", i), "bad")
	}
	s.work(func(ctx context.Context, tx any, m *yekbar.Message) error {
		if string(m.Payload) == "bad" {
			return bad(ctx, tx.(*sql.Tx))
		}
		return nil
	}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}, worker.Config{MaxAttempts: 2, Backoff: yekbar.Backoff{Min: 50 * time.Millisecond, Max: 200 * time.Millisecond}})
	good := 0
	s.await("the death of the bad messages", func() bool {
		good++
		s.publish(fmt.Sprint("good-", good), "good")
		return slices.Equal(s.held(), slices.Repeat([]string{"bad dead attempts"}, n))
	})
	s.awaitAcknowledged(n + good)
}

func TestAHandlerThatWritesWhileItReadsRows(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.SQLite {
			t.Skip("SQLite allows it")
		}
		sqlSite(t, d).wantDeadAmongGood(func(ctx context.Context, tx *sql.Tx) error {
			rows, err := tx.QueryContext(ctx, "SELECT 1 UNION SELECT 2")
			if err != nil {
				return err
			}
			defer rows.Close()
			for err == nil && rows.Next() {
				_, err = tx.ExecContext(ctx, "SELECT 3")
			}
			return errors.Join(err, rows.Err())
		})
	})
}

func TestAHandlerThatIdlesUntilTheServerEndsItsSession(t *testing.T) {
	t.Parallel()
	sqlSite(t, drivers.Named(t, "pq")).wantDeadAmongGood(func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "SET LOCAL idle_in_transaction_session_timeout = '20ms'")
		for err == nil && wait.For(ctx, 50*time.Millisecond) {
			_, err = tx.ExecContext(ctx, "SELECT 1")
		}
		return err
	})
}
