package sqlclaim_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A map as the options of outbox_add was right until version 7 of the tables.
func TestOptionsWithoutACastCostNoAttempt(t *testing.T) {
	t.Parallel()
	url := servers.PostgreSQL(t)
	s := newSite(t, url)
	args := []any{"orders", "key", "{}", map[string]string{"type": "paid"}}

	inHandler := func(h yekbar.Handler[pgx.Tx]) worker.Processor {
		return must.Get(yekbar.NewConsumer(name, s.store, h, yekbar.Config{}))
	}
	var text string
	overSQL := sqlstore.New(drivers.Named(t, "pgx").Open(t, url, true), sqlstore.PostgreSQL, sqlstore.Config{Schema: s.schema})
	for way, consumer := range map[string]worker.Processor{
		"QueryRow": inHandler(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
			return tx.QueryRow(ctx, text, args...).Scan(nil)
		}),
		"Queue": inHandler(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
			return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: text, Args: args})
		}),
		"StatementHandler": must.Get(yekbar.NewStatementConsumer(name, s.store, func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
			return []yekbar.Statement{{SQL: text, Args: args}}, nil
		}, yekbar.Config{})),
		"Exec with named arguments": inHandler(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
			_, err := tx.Exec(ctx, strings.ReplaceAll(text, "$", "@p"), pgx.NamedArgs{"p1": args[0], "p2": args[1], "p3": args[2], "p4": args[3]})
			return err
		}),
		"SendBatch": inHandler(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
			var batch pgx.Batch
			batch.Queue(text, args...)
			return tx.SendBatch(ctx, &batch).Close()
		}),
		"sqlstore": must.Get(yekbar.NewConsumer(name, overSQL, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			_, err := tx.ExecContext(ctx, text, args...)
			return err
		}, yekbar.Config{})),
	} {
		text = s.sql("SELECT @.outbox_add($1, $2, $3, $4)")
		_, err := consumer.Process(s.ctx, &yekbar.Message{ID: way})
		if yekbar.CountsAsAttempt(err) || !strings.Contains(fmt.Sprint(err), "$4::jsonb") {
			t.Errorf("%s: got %v, want the cure and no attempt", way, err)
		}

		text = strings.Replace(text, "$4", "$4::jsonb", 1)
		s.want(way+" with the cure", must.Get(consumer.Process(s.ctx, &yekbar.Message{ID: way})).Outcome, yekbar.Applied)
	}
}
