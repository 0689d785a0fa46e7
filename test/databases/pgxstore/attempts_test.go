package pgxstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A connection fails silently while its transaction has locked the attempts of a message.
// The next call ends that transaction, although only one of the two is sqlstore's.
func TestPgxStoreAttemptsOnALostConnection(t *testing.T) {
	t.Parallel()
	url := servers.PostgreSQL(t)
	p := proxy.Start(t, url)
	s := openShop(t, url, p.URL(), nil)
	defer p.CutAll() // otherwise the pool waits for the silent connections
	addFailure := func(ctx context.Context) error {
		_, err := whole.Backend(s.store).AddFailure(ctx, "shop", "m-1", "failed")
		return err
	}
	lock := func(ctx context.Context) error { // as Hold does
		return s.store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Exec(ctx, "DELETE FROM yekbar.attempts"))(t)
			_, err := tx.Exec(ctx, "UPDATE stock SET units = 0")
			return err
		})
	}
	for name, c := range map[string]struct{ lost, next func(context.Context) error }{
		"AddFailure":    {lock, addFailure},
		"ClearAttempts": {addFailure, func(ctx context.Context) error { return whole.Backend(s.store).ClearAttempts(ctx, "shop", "m-1") }},
		"Hold": {addFailure, func(ctx context.Context) error {
			_, err := whole.Backend(s.store).Hold(ctx, heldTea(), storage.AnyVersion)
			return err
		}},
	} {
		must(whole.Backend(s.store).AddFailure(t.Context(), "shop", "m-1", "failed"))(t)
		silent := p.Arm(proxy.Fault{Do: proxy.SilentBefore, On: func(m proxy.Message) bool {
			return proxy.Contains("UPDATE stock")(m) || proxy.Contains("SET changed_at")(m)
		}})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = silent.Wait(ctx); cancel() }() // without the fault, the call succeeds
		if err := c.lost(ctx); err == nil {
			t.Fatalf("%s: the connection was not lost", name)
		}
		ctx, cancel = context.WithTimeout(t.Context(), longWait)
		if err := c.next(ctx); err != nil {
			t.Fatalf("%s: %v", name, err) // the next case would wait for the same lock
		}
		cancel()
	}
}

// Writes of a single statement don't fail because of the session's isolation level.
func TestPgxStoreOwnWritesUnderSerializable(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) {
		c.ConnConfig.RuntimeParams["default_transaction_isolation"] = "serializable"
	})
	ctx, q := t.Context(), whole.Backend(s.store).OutboxQueue()
	must(whole.Backend(s.store).AddFailure(ctx, "shop", "m-1", "failed"))(t)
	row := s.post(must(q.Lease(ctx, "relay", nil, time.Hour))(t).Lanes, 1)[0]
	done := make(chan error, 2)
	err := pgx.BeginFunc(ctx, s.observer, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, "UPDATE yekbar.attempts SET failed = 2; UPDATE yekbar.outbox_messages SET attempts = 0"))(t)
		go func() { done <- whole.Backend(s.store).ClearAttempts(ctx, "shop", "m-1") }()
		go func() { _, err := q.Settle(ctx, []outboxtable.Settled{{Row: row, Sent: true}}, false); done <- err }()
		s.waitFor("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'", 2)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(<-done, <-done); err != nil {
		t.Error(err)
	}
	if n := s.number("SELECT (SELECT count(*) FROM yekbar.attempts) + (SELECT count(*) FROM yekbar.outbox_messages)"); n != 0 {
		t.Errorf("%d rows are left", n)
	}
}
