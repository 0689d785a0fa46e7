package vitess_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

func checking(k *sqlstore.Keyspace, s *sqlstore.Store) yekbar.Config {
	return yekbar.Config{CheckTenant: func(ctx context.Context, m *yekbar.Message) error { return k.Check(ctx, s, m.Subject) }}
}

func TestKeyspace(t *testing.T) {
	c, ctx := start(t, nil), t.Context()
	routed := c.open(t, "shop@primary")
	k := must.Get(sqlstore.OpenKeyspace(ctx, routed, "ledger"))
	if shards := must.Get(k.Shards(ctx)); !slices.Equal(shards, twoShards) {
		t.Errorf("the shards are %v", shards)
	}
	must.Get(routed.Exec("CREATE TABLE numbered (tenant BIGINT)"))
	shards := map[string]*sql.DB{"-80": c.behind(t, "shop:-80"), "80-": c.behind(t, "shop:80-")}
	numbered := must.Get(sqlstore.OpenKeyspace(ctx, routed, "numbered"))
	wantFound := func(k *sqlstore.Keyspace, table string, tenant any) {
		must.Get(routed.Exec("INSERT INTO "+table+" (tenant) VALUES (?)", tenant))
		if shard := must.Get(k.ShardOf(ctx, fmt.Sprint(tenant))); number(t, shards[shard], "SELECT COUNT(*) FROM "+table+" WHERE tenant = ?", tenant) != 1 {
			t.Errorf("Vitess has not put tenant %q on shard %s", tenant, shard)
		}
	}
	for i := range 20 {
		wantFound(numbered, "numbered", i*977)
		for _, tenant := range []string{"", "tenant", "نانوا", `o'brien\ ?`, "\x00\xff"} {
			wantFound(k, "ledger", fmt.Sprint(tenant, i))
		}
	}
	for _, tenant := range []string{"", "no number"} {
		if _, err := numbered.ShardOf(ctx, tenant); !yekbar.IsPermanent(err) {
			t.Errorf("for tenant %q the error is %v, want a permanent one", tenant, err)
		}
	}

	for _, wrong := range []struct {
		db           *sql.DB
		table, words string
	}{
		{shards["-80"], "ledger", "not Vitess"}, {c.open(t, "shop:-80"), "ledger", "without a shard"},
		{routed, "legder", "sharded by the tenant"}, {c.open(t, "main"), "ledger", "sharded by the tenant"},
	} {
		_, err := sqlstore.OpenKeyspace(ctx, wrong.db, wrong.table)
		wantError(t, err, yekbar.ErrEnvironment, wrong.words)
	}
	wantError(t, k.Check(ctx, c.site(t, "main").Store, high), yekbar.ErrEnvironment, "shop:SHARD")
	s := c.site(t, "shop:80-")
	must.Succeed(t, k.Check(ctx, s.Store, high), c.Kill())
	wantError(t, k.Check(ctx, s.Store, high), yekbar.ErrUnavailable, "ask Vitess")
}

// work runs a worker until the test ends, and waits until it has acknowledged the messages.
func work(t *testing.T, p worker.Processor, ms ...*yekbar.Message) {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	w := must.Get(worker.New(b.Source("orders"), p, worker.Config{Batch: 10, ParkAfter: 1, Logger: slog.New(slog.DiscardHandler)}))
	must.Succeed(t, b.Publisher().Publish(t.Context(), ms))
	done := make(chan error)
	go func() { done <- w.Run(t.Context()) }()
	t.Cleanup(func() { must.Succeed(t, <-done) })
	await.True(t, patience, "all messages are acknowledged", func() bool { return b.Counts("orders").Acked == len(ms) })
}

func TestWorkersKeepTheMessagesOfOtherShards(t *testing.T) {
	c := start(t, nil)
	s, yekbarOn := c.site(t, "shop:80-"), c.program(t)
	misplaced := func() int { return number(t, s.db, "SELECT COUNT(*) FROM ledger WHERE tenant = ?", low) }

	t.Run("a foreign tenant is a dead letter", func(t *testing.T) {
		s.db.SetMaxOpenConns(1) // the check needs no second connection of this pool
		config := checking(must.Get(sqlstore.OpenKeyspace(t.Context(), s.routed, "ledger")), s.Store)
		ms := []*yekbar.Message{message(high), message(low), message(high)}
		work(t, must.Get(yekbar.NewConsumer("checked", s.Store, book("ledger"), config)), ms...)
		if s.rows(t, ms[0]) != 1 || s.rows(t, ms[2]) != 1 || misplaced() != 0 {
			t.Errorf("the own messages have %d and %d rows, and the foreign one %d", s.rows(t, ms[0]), s.rows(t, ms[2]), misplaced())
		}
		wantWords(t, yekbarOn("shop:80-", "dead show checked "+ms[1].ID), "the tenant lives on shard shop:-80, and this is shop:80-")
	})
	t.Run("without the check the worker is refused", func(t *testing.T) {
		source := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders"}}).Source("orders")
		w := must.Get(worker.New(source, s.consumer(book("ledger")), worker.Config{Logger: slog.New(slog.DiscardHandler)}))
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if err := w.Run(ctx); err == nil || !strings.Contains(err.Error(), "checks no tenant") {
			t.Errorf("Run returned %v, want a refusal", err)
		}
	})
	t.Run("wrong twin: with a check that lets all pass, it is applied", func(t *testing.T) {
		work(t, must.Get(yekbar.NewConsumer("books", s.Store, book("ledger"), yekbar.Config{CheckTenant: anyTenant})), message(low))
		if misplaced() != 1 {
			t.Error("the foreign message has no row here")
		}
	})
	t.Run("a handler that reaches another shard has its message parked", func(t *testing.T) {
		s, m := c.site(t, "main"), message(high)
		t.Run("before the cure", func(t *testing.T) {
			work(t, s.consumer(book("shop.ledger")), m)
			wantWords(t, yekbarOn("main", "parked show books "+m.ID), cure)
		})
		work(t, s.consumer(book("ledger")), message(high))
		await.True(t, patience, "the corrected handler has applied it", func() bool { return s.rows(t, m) == 1 })
	})
}
