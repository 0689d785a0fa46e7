package repositories_test

import (
	"context"
	"database/sql"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// BenchmarkFrom applies messages with one INSERT on PostgreSQL, through tx and through From.
func BenchmarkFrom(b *testing.B) {
	text := insert("a")
	p, pool := pgxSite(b, true)
	measure(b, "pgxstore/tx", p, func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		return errorOf(tx.Exec(ctx, text))
	})
	measure(b, "pgxstore/From", p, func(ctx context.Context, _ pgx.Tx, _ *yekbar.Message) error {
		return errorOf(pgxstore.From(ctx, pool).Exec(ctx, text))
	})
	s, db := sqlSite(b, drivers.Named(b, "pgx"), true)
	measure(b, "sqlstore/tx", s, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		return errorOf(tx.ExecContext(ctx, text))
	})
	measure(b, "sqlstore/From", s, func(ctx context.Context, _ *sql.Tx, _ *yekbar.Message) error {
		return errorOf(sqlstore.From(ctx, db).ExecContext(ctx, text))
	})
}

func measure[Tx any](b *testing.B, name string, s site[Tx], h yekbar.Handler[Tx]) {
	b.Run(name, func(b *testing.B) {
		b.ReportAllocs()
		c := must.Get(yekbar.NewConsumer(newName(), s.store, h, yekbar.Config{}))
		must.Get(0, c.Check(b.Context()))
		for i := 0; b.Loop(); i++ {
			must.Get(c.Process(b.Context(), &yekbar.Message{ID: strconv.Itoa(i)}))
		}
	})
}
