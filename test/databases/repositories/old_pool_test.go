package repositories_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// The store's pool has a guard and one connection. The repository still has the service's old pool.
func TestARepositoryOnASecondPool(t *testing.T) {
	t.Parallel()
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		old, oldPool := pgxSite(t, false)
		elsewhere, _ := pgxSite(t, false)
		url := oldPool.Config().ConnString()
		pool := must.Get(pgxstore.Open(t.Context(), url+"&pool_max_conns=1"))
		defer pool.Close()

		old.store = pgxstore.New(pool, pgxstore.Config{})
		old.checkSecondPool(elsewhere)

		db := drivers.Named(t, "pgx").Open(t, url, false)
		old.from = func(ctx context.Context) querier { return ofSQL(sqlstore.From(ctx, db)) }
		old.empty(t).checkSecondPool(elsewhere.empty(t))
	})
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		db, oldDB := d.Open(t, dsn, true), d.Open(t, dsn, false)
		old := newSite(t, sqlstore.New(db, d.Dialect, sqlstore.Config{}), true, func(ctx context.Context) querier { return ofSQL(sqlstore.From(ctx, oldDB)) })
		otherDB := d.Open(t, d.DSN(t), false)
		elsewhere := newSite(t, old.store, false, func(ctx context.Context) querier { return ofSQL(sqlstore.From(ctx, otherDB)) })
		db.SetMaxOpenConns(1)
		old.checkSecondPool(elsewhere)
	})
}

func (s site[Tx]) checkSecondPool(elsewhere site[Tx]) {
	joining := s.from(context.Background())
	s.says(s.handle(func(ctx context.Context) error { return joining.exec(ctx, insert("a")) }), "the store's own pool")
	s.is(s.handle(func(ctx context.Context) error { return s.from(ctx).exec(context.Background(), insert("a")) }), yekbar.ErrOutside)
	s.booked(0, "a")

	s.is(s.handle(func(ctx context.Context) error { return joining.exec(yekbar.Outside(ctx), "SELECT 1") }), nil)
	s.is(s.handle(func(ctx context.Context) error { return elsewhere.book(ctx, "b") }), nil)
	elsewhere.booked(1, "b")

	s.is(s.handle(func(ctx context.Context) error { return joining.exec(ctx, "SELECT 1") }), nil)
}
