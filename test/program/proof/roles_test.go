package proof_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// pg_monitor stands for a role of the application, which has no right to Yekbar's tables.
func TestOwnStatementsDoNotRunWithTheHandlersRole(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.PostgreSQL {
			sqlShop(t, d, true).checkRoles(t)
		}
	})
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeCacheStatement).checkRoles(t)
	})
}

func (s shop[Tx]) checkRoles(t *testing.T) {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	charge := must.Get(effect.New("charge", s.store, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{}))
	consumer := must.Get(yekbar.NewResultConsumer("inventory", s.store, func(ctx context.Context, tx Tx, m *yekbar.Message) ([]byte, error) {
		in := s.inTx(tx)
		err := errors.Join(in.exec(ctx, string(m.Payload)),
			box.AddOrdered(ctx, tx, &yekbar.Message{Topic: "stock", OrderingKey: "tea"}),
			charge.Plan(ctx, tx, &yekbar.Message{}))
		if err == nil { // it fails if the handler has lost its role
			_, err = in.number(ctx, "SELECT 1 / (current_user = 'pg_monitor')::int")
		}
		return []byte("done"), err
	}, yekbar.Config{Timeout: 30 * time.Second}))

	for _, text := range []string{"SET LOCAL ROLE pg_monitor", "SELECT set_config('role', 'pg_monitor', true)", "SET LOCAL search_path = ''; SET LOCAL ROLE pg_monitor"} {
		if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: text, Payload: []byte(text)}); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, table := range []string{"outbox_messages", "held_messages", "results"} {
		if n := must.Get(s.pool.number(t.Context(), "SELECT count(*) FROM yekbar."+table)); n != 3 {
			t.Errorf("%s has %d rows, want 3", table, n)
		}
	}

	check(t, s.pool.exec(t.Context(), "CREATE FUNCTION enter() RETURNS void LANGUAGE sql AS 'SET LOCAL ROLE pg_monitor'"))
	_, err := consumer.Process(t.Context(), &yekbar.Message{ID: "hidden", Payload: []byte("SELECT enter()")})
	if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "after SET ROLE") {
		t.Errorf("a role that a function sets: %v", err)
	}
}

// pgxstore keeps the outbox's statements for later, so a handler may add while it reads rows.
func TestAHandlerWithASettingAddsMessagesWhileItReadsRows(t *testing.T) {
	t.Parallel()
	s := pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeCacheStatement)
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	consumer := must.Get(yekbar.NewConsumer("inventory", s.store, func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		add := func() error { return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"}) }
		_, err := tx.Exec(ctx, "SET LOCAL app.tenant = 'a'")
		if err = errors.Join(err, add()); err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, "SELECT generate_series(1, 3)") // ForEachRow returns the error
		_, err = pgx.ForEachRow(rows, []any{nil}, add)
		return err
	}, yekbar.Config{Timeout: 30 * time.Second}))
	_, err := consumer.Process(t.Context(), &yekbar.Message{ID: "1"})
	check(t, err)
	if n := must.Get(s.pool.number(t.Context(), "SELECT count(*) FROM yekbar.outbox_messages")); n != 4 {
		t.Errorf("the outbox has %d messages, want 4", n)
	}
}

// The mark of a request's key can't be written while rows are open.
func TestARequestAddsItsFirstMessageWhileItReadsRows(t *testing.T) {
	t.Parallel()
	s := pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeCacheStatement)
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	h := must.Get(httpkey.New("shop", s.store, func(_ http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
		add := func() error { return box.Add(r.Context(), tx, &yekbar.Message{Topic: "stock"}) }
		if r.URL.Path == "/plain" {
			return add()
		}
		rows, _ := tx.Query(r.Context(), "SELECT 1") // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{nil}, add)
		return err
	}, httpkey.Config{Caller: httpkey.Anyone, Timeout: 30 * time.Second}))
	for _, path := range []string{"/plain", "/rows"} {
		r, w := httptest.NewRequest(http.MethodPost, path, nil), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", path)
		h.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("%s: the answer is %d %s", path, w.Code, w.Body)
		}
	}
	for _, rows := range []string{"outbox_messages", "processed_messages WHERE consumer_name = 'shop/used-keys'"} {
		if n := must.Get(s.pool.number(t.Context(), "SELECT count(*) FROM yekbar."+rows)); n != 2 {
			t.Errorf("%s has %d rows, want 2", rows, n)
		}
	}
}
